package milena.kafka;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;

/** The process {@code milena broker --stdio}, and the control protocol on its pipes. */
final class BrokerProcess {
  static final String LOG_TITLE = "The end of the brokers' log:\n";

  private static final Long PROTOCOL = 1L;
  private static final int LOG_LINES = 30;
  private static final int PING_INTERVAL_SECONDS = 10;
  private static final int SILENCE_LIMIT_SECONDS = 60;

  private final String binary = Binary.find();
  private final Process child;
  private final Json hello;
  private final Deque<String> log = new ArrayDeque<>();
  private final AtomicLong lastId = new AtomicLong();

  /** The first line counts as the response to the request 0. */
  private final Map<Long, CompletableFuture<Json>> pending = new ConcurrentHashMap<>();

  /** Completes with the cause when the process has ended, and all its output is read. */
  private final CompletableFuture<String> ended = new CompletableFuture<>();

  private final AtomicInteger silentSeconds = new AtomicInteger();
  private volatile boolean isStopping;
  private volatile String killCause;

  BrokerProcess(List<String> arguments) {
    List<String> command = new ArrayList<>(List.of(binary, "broker", "--stdio", "--memory"));
    command.addAll(arguments);
    try {
      child = new ProcessBuilder(command).start();
    } catch (IOException error) {
      throw error(
          "process",
          "cannot run %s: %s. If its folder allows no programs, name another one in the system property milena.dir"
              .formatted(binary, error.getMessage()));
    }
    CompletableFuture<Json> firstLine = new CompletableFuture<>();
    pending.put(0L, firstLine);
    CompletableFuture<Void> logRead = inThread("milena-log", this::readLog);
    inThread("milena-responses", () -> readResponses(logRead));
    inThread("milena-watchdog", this::watch);
    try {
      hello = await(firstLine);
      Object version = hello.get("version").value();
      Object protocol = hello.get("protocol").value();
      if (!Binary.VERSION.equals(version) || !PROTOCOL.equals(protocol)) {
        throw error(
            "process",
            "%s has version %s (protocol %s), but this package needs version %s (protocol %s)"
                .formatted(binary, version, protocol, Binary.VERSION, PROTOCOL));
      }
    } catch (RuntimeException error) {
      child.destroyForcibly();
      throw error;
    }
  }

  Json hello() {
    return hello;
  }

  long pid() {
    return child.pid();
  }

  String log() {
    synchronized (log) {
      return String.join("\n", log);
    }
  }

  /** Sends a request. Cancelling the result cancels a wait. */
  CompletableFuture<Json> send(String command, Map<String, ?> fields) {
    long id = lastId.incrementAndGet();
    // The id comes first, so that the error for a line that is too long has it.
    Map<String, Object> request = Json.fields("id", id, "command", command);
    fields.forEach(request::putIfAbsent);
    byte[] line = (Json.write(request) + "\n").getBytes(UTF_8);
    CompletableFuture<Json> response = new CompletableFuture<>();
    response.whenComplete(
        (result, error) -> {
          if (response.isCancelled()) {
            send("cancel", Map.of("request", id));
          }
        });
    pending.put(id, response);
    OutputStream input = child.getOutputStream();
    synchronized (input) {
      try {
        input.write(line);
        input.flush();
      } catch (IOException closed) {
        // The process ends, and the request fails with that cause.
      }
    }
    if (ended.isDone()) {
      failPending();
    }
    return response;
  }

  /** Waits for a result. A {@link ClusterException} gets the stack of the caller. */
  static <T> T await(CompletableFuture<T> result) {
    try {
      return result.get();
    } catch (InterruptedException interrupted) {
      result.cancel(false);
      Thread.currentThread().interrupt();
      throw new ClusterException("cancelled", "interrupted while waiting for the cluster");
    } catch (ExecutionException failed) {
      if (failed.getCause() instanceof ClusterException error) {
        throw new ClusterException(error.kind(), error.getMessage());
      }
      throw new IllegalStateException(failed.getCause());
    }
  }

  /** Ends the process. Throws if it has not ended cleanly, or has ended before. */
  void stop() {
    boolean endedEarly = !child.isAlive();
    isStopping = true;
    try {
      child.getOutputStream().close();
    } catch (IOException closed) {
      // The process has ended, and `ended` has the cause.
    }
    // Unlike `get`, this also waits in a thread that a test's timeout has interrupted.
    String cause = ended.join();
    if (endedEarly || child.exitValue() != 0) {
      throw error("process", cause);
    }
  }

  /**
   * A frozen process cannot time its waits out. Counting, unlike a clock, stands still at a
   * breakpoint.
   */
  private void watch() {
    try {
      while (!child.waitFor(1, SECONDS)) {
        int silent =
            silentSeconds.updateAndGet(count -> pending.isEmpty() && !isStopping ? 0 : count + 1);
        if (silent >= SILENCE_LIMIT_SECONDS) {
          kill("has not responded for " + SILENCE_LIMIT_SECONDS + " s, and was killed");
        } else if (silent > 0 && silent % PING_INTERVAL_SECONDS == 0) {
          inThread("milena-ping", () -> send("scenarios", Map.of()));
        }
      }
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  private void kill(String cause) {
    killCause = cause;
    // `Process.destroyForcibly` would also close the pipes, and lose the end of the log.
    child.toHandle().destroyForcibly();
  }

  private void readLog() {
    try (BufferedReader lines = child.errorReader(UTF_8)) {
      for (String line; (line = lines.readLine()) != null; ) {
        synchronized (log) {
          log.addLast(line);
          if (log.size() > LOG_LINES) {
            log.removeFirst();
          }
        }
      }
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  private void readResponses(CompletableFuture<Void> logRead) {
    try (BufferedReader lines = child.inputReader(UTF_8)) {
      for (String line; killCause == null && (line = lines.readLine()) != null; ) {
        try {
          receive(Json.parse(line));
        } catch (RuntimeException error) {
          kill("does not speak Milena's control protocol: it wrote %.200s".formatted(line));
        }
      }
    } catch (IOException error) {
      kill("cannot be read: " + error);
    }
    int code = child.onExit().join().exitValue();
    logRead
        .exceptionally(error -> null)
        .completeOnTimeout(null, SILENCE_LIMIT_SECONDS, SECONDS)
        .join();
    ended.complete(
        binary + " " + (killCause == null ? "has ended with exit code " + code : killCause));
    failPending();
  }

  private void receive(Json response) {
    silentSeconds.set(0);
    Long id = (Long) response.map().remove("id");
    boolean hasFailed = Boolean.FALSE.equals(response.map().remove("ok"));
    ClusterException error =
        hasFailed ? error(response.text("kind"), response.text("error")) : null;
    CompletableFuture<Json> waiter = pending.remove(id == null ? 0L : id);
    if (waiter != null && hasFailed) {
      waiter.completeExceptionally(error);
    } else if (waiter != null) {
      waiter.complete(response);
    }
  }

  private void failPending() {
    pending.forEach(
        (id, waiter) -> {
          pending.remove(id);
          waiter.completeExceptionally(error("process", ended.join()));
        });
  }

  private ClusterException error(String kind, String cause) {
    boolean hasLog = (kind.equals("process") || kind.equals("timed-out")) && !log().isEmpty();
    return new ClusterException(kind, hasLog ? cause + "\n\n" + LOG_TITLE + log() : cause);
  }

  private static CompletableFuture<Void> inThread(String name, Runnable work) {
    return CompletableFuture.runAsync(
        work,
        task -> {
          Thread thread = new Thread(task, name);
          thread.setDaemon(true);
          thread.start();
        });
  }
}
