package milena.kafka;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Locale;

/** Finds the command {@code milena}, and unpacks it from the jar of this platform. */
final class Binary {
  static final String VERSION = resource("milena/kafka/version.txt");

  private Binary() {}

  static synchronized String find() {
    String named = System.getProperty("milena.bin", System.getenv("MILENA_BIN"));
    if (named != null && !named.isEmpty()) {
      return named;
    }
    String platform = platform();
    String resources = "milena-kafka/" + platform + "/";
    String hash = resource(resources + "sha256");
    if (hash == null) {
      throw new ClusterException(
          "process",
          "milena-kafka has no command for this platform: add the test dependency milena-kafka-%s:%s from the same group, or set MILENA_BIN to the command"
              .formatted(platform, VERSION));
    }
    String name = platform.startsWith("win32") ? "milena.exe" : "milena";
    String user = System.getProperty("user.name").replaceAll("\\W", "_");
    String parent = System.getProperty("milena.dir", System.getProperty("java.io.tmpdir"));
    Path folder = Path.of(parent, "milena-kafka-" + user).toAbsolutePath();
    Path binary = folder.resolve(hash).resolve(name);
    try {
      createOwnFolder(folder);
      if (!Files.exists(binary)) {
        unpack(resources + name, binary);
      }
    } catch (IOException error) {
      throw new ClusterException(
          "process",
          "cannot unpack the command: %s. Name another folder in the system property milena.dir"
              .formatted(error));
    }
    return binary.toString();
  }

  private static String platform() {
    String system = System.getProperty("os.name").toLowerCase(Locale.ROOT);
    String cpu = System.getProperty("os.arch");
    return system.replaceAll("^windows.*", "win32").replaceAll("^mac.*", "darwin")
        + "-"
        + cpu.replaceAll("amd64|x86_64", "x64").replace("aarch64", "arm64");
  }

  /** Other users can write to the temporary directory, and must not plant a program there. */
  private static void createOwnFolder(Path folder) throws IOException {
    Files.createDirectories(folder.getParent());
    if (!folder.getFileSystem().supportedFileAttributeViews().contains("posix")) {
      return;
    }
    Files.createDirectories(
        folder, PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------")));
    // A user in a container can have no name, so a new file shows who the user is.
    Path probe = Files.createTempFile(folder.getParent(), "milena", null);
    try {
      if (!Files.getOwner(folder, LinkOption.NOFOLLOW_LINKS).equals(Files.getOwner(probe))) {
        throw new IOException(folder + " belongs to another user");
      }
    } finally {
      Files.delete(probe);
    }
  }

  /**
   * The forks of a test run unpack at the same time, so the file gets its name when it is complete.
   */
  private static void unpack(String resource, Path binary) throws IOException {
    Path part = Files.createTempFile(Files.createDirectories(binary.getParent()), "part", null);
    try {
      try (InputStream from = Binary.class.getClassLoader().getResourceAsStream(resource);
          OutputStream to = Files.newOutputStream(part)) {
        from.transferTo(to);
      }
      part.toFile().setExecutable(true);
      Files.move(part, binary, StandardCopyOption.ATOMIC_MOVE);
    } catch (IOException error) {
      // Windows does not replace a program that another fork runs.
      if (!Files.exists(binary)) {
        throw error;
      }
    } finally {
      Files.deleteIfExists(part);
    }
  }

  private static String resource(String name) {
    try (InputStream stream = Binary.class.getClassLoader().getResourceAsStream(name)) {
      return stream == null ? null : new String(stream.readAllBytes(), UTF_8);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }
}
