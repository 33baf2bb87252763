package milena.kafka;

import java.util.Optional;

/** A fault that lasts until {@link #close()}, or until the test that has started it ends. */
public final class Fault implements AutoCloseable {
  private final KafkaCluster cluster;
  private final Long handle;
  private final String note;

  Fault(KafkaCluster cluster, Json response) {
    this.cluster = cluster;
    handle = response.number("fault");
    note = response.text("note");
  }

  /** Returns a hint of the cluster, for example that this fault has no effect. */
  public Optional<String> note() {
    return Optional.ofNullable(note);
  }

  /** Returns the number of requests that an intercept or a cut client has hit. */
  public long hits() {
    for (Json fault : cluster.call("status").list("faults", fault -> fault)) {
      if (handle.equals(fault.number("fault")) && fault.number("hits") != null) {
        return fault.number("hits");
      }
    }
    throw new ClusterException(
        "failed", "only intercepts and cut clients count hits, and only the last 100 are kept");
  }

  /** Ends only this fault. A killed or stopped broker restarts, and a paused one resumes. */
  @Override
  public void close() {
    cluster.call("end", "fault", handle);
  }
}
