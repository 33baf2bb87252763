package milena.kafka;

import java.util.List;

/** A consumer group. Its state is Kafka's word, such as {@code Stable}. */
public record Group(String id, String state, List<Member> members, List<Offset> offsets) {

  /** A member, with its partitions. */
  public record Member(String memberId, String clientId, List<Assignment> partitions) {}

  /** A partition of a member. */
  public record Assignment(String topic, int partition) {}

  /** The progress in one partition. Without a commit, {@code committed} is null. */
  public record Offset(String topic, int partition, Long committed, long end, boolean isCaughtUp) {}

  static Group parse(Json json) {
    return new Group(
        json.text("id"),
        json.text("state"),
        json.list("members", Group::member),
        json.list("offsets", Group::offset));
  }

  private static Member member(Json json) {
    return new Member(
        json.text("member_id"),
        json.text("client_id"),
        json.list(
            "partitions",
            pair -> new Assignment((String) pair.at(0).value(), pair.at(1).integer())));
  }

  private static Offset offset(Json json) {
    return new Offset(
        json.text("topic"),
        json.integer("partition"),
        json.number("committed"),
        json.number("end"),
        json.flag("is_caught_up"));
  }
}
