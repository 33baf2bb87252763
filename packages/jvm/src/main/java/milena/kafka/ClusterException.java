package milena.kafka;

/** The cluster has not started, has ended, or cannot do what was asked. */
public final class ClusterException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final String kind;

  ClusterException(String kind, String message) {
    super(message);
    this.kind = kind;
  }

  /**
   * Returns {@code invalid}, {@code failed}, {@code timed-out}, {@code cancelled}, {@code
   * not-tested} or {@code process}.
   */
  public String kind() {
    return kind;
  }
}
