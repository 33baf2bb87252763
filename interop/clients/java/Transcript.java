import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's tools in one JVM, and checks their output against a transcript, which explains its format.
 *
 * Arguments: the transcript, a folder for files, the seconds to wait for an output, and the bootstrap list of each cluster.
 */
public class Transcript {
    record Step(String command, List<String> filters, List<String> expected) {}

    /** Ends a tool instead of the JVM. */
    static class Exited extends Error {}

    static final PrintStream REPORT = System.out;
    static final ByteArrayOutputStream OUTPUT = new ByteArrayOutputStream();
    /** A dynamic setting that has no effect here. */
    static final String MARKER = "remote.fetch.max.wait.ms";
    static volatile String outputAtExit;
    static Path folder;
    static long patienceSeconds;
    static int marker = 1000;

    public static void main(String[] args) {
        System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "off");
        System.setOut(new PrintStream(OUTPUT, true));
        System.setErr(System.out);
        Exit.setExitProcedure((status, message) -> {
            if (outputAtExit == null) outputAtExit = OUTPUT + (status == 0 ? "" : "\nexit " + status);
            throw new Exited();
        });
        folder = Path.of(args[1]);
        patienceSeconds = Long.parseLong(args[2]);
        boolean passed = true;
        try {
            List<Step> steps = parse(Path.of(args[0]));
            for (int i = 3; i < args.length; i++) passed &= replay(steps, args[i]);
        } catch (Throwable error) {
            error.printStackTrace(REPORT);
            passed = false;
        }
        // Some tools leave threads and shutdown hooks behind.
        Runtime.getRuntime().halt(passed ? 0 : 1);
    }

    static List<Step> parse(Path file) throws Exception {
        LinkedList<Step> steps = new LinkedList<>();
        for (String line : Files.readAllLines(file)) {
            if (line.startsWith("$ ") || line.startsWith("? ")) steps.add(new Step(line, new ArrayList<>(), new ArrayList<>()));
            else if (line.startsWith("~ ")) steps.getLast().filters.add(line.substring(2));
            else if (!line.isEmpty() && !line.startsWith("#")) steps.getLast().expected.add(line);
        }
        return steps;
    }

    static boolean replay(List<Step> steps, String bootstrap) throws Exception {
        int passed = 0;
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            for (Step step : steps) {
                boolean isChange = step.command.startsWith("$");
                if (isChange) {
                    waitForAllBrokers(admin);
                    run(step, bootstrap);
                }
                if (eventually(patienceSeconds, () -> {
                    if (!isChange) run(step, bootstrap);
                    return matches(step);
                })) {
                    passed++;
                } else {
                    REPORT.println("unexpected output of " + step.command + "\n" + String.join("\n", lines(step)));
                    patienceSeconds = 0;
                }
            }
        }
        REPORT.println(passed + " of " + steps.size() + " commands passed on " + bootstrap);
        return passed == steps.size();
    }

    static boolean eventually(long seconds, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + seconds * 1_000_000_000L;
        while (!condition.call()) {
            if (System.nanoTime() > deadline) return false;
            Thread.sleep(20);
        }
        return true;
    }

    /** Kafka's brokers apply changes late, but in order. A broker that has a new marker has all earlier changes. */
    static void waitForAllBrokers(Admin admin) throws Exception {
        String value = String.valueOf(++marker);
        var change = new AlterConfigOp(new ConfigEntry(MARKER, value), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(broker(""), List.of(change))).all().get();
        eventually(120, () -> admin.describeConfigs(List.of(broker("1"), broker("2"), broker("3"))).all().get().values().stream()
            .allMatch(config -> value.equals(config.get(MARKER).value())));
    }

    static ConfigResource broker(String id) {
        return new ConfigResource(ConfigResource.Type.BROKER, id);
    }

    static void run(Step step, String bootstrap) throws Exception {
        OUTPUT.reset();
        outputAtExit = null;
        String[] words = step.command.split(" ");
        if (words[1].equals("open-transaction")) {
            openTransaction(bootstrap, words[2], words[3]);
            return;
        }
        List<String> arguments = new ArrayList<>(words[1].equals("ClusterTool") ? List.of(words[2]) : List.of());
        int first = 2 + arguments.size();
        arguments.addAll(List.of("--bootstrap-server", bootstrap));
        for (String word : Arrays.copyOfRange(words, first, words.length)) {
            arguments.add(word.startsWith("{") ? Files.writeString(folder.resolve("argument.json"), word).toString() : word);
        }
        var main = Class.forName("org.apache.kafka.tools." + words[1]).getMethod("main", String[].class);
        try {
            main.invoke(null, (Object) arguments.toArray(String[]::new));
        } catch (InvocationTargetException error) {
            if (!(error.getCause() instanceof Exited)) System.out.println(error.getCause());
        }
    }

    /** The producer stays open, because closing it would abort the transaction. */
    static void openTransaction(String bootstrap, String id, String topic) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "transactional.id", id, "transaction.timeout.ms", 600_000);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(topic, "open")).get();
    }

    /** The output without stack traces, empty lines and alignment. */
    static List<String> lines(Step step) {
        return Objects.requireNonNullElse(outputAtExit, OUTPUT.toString()).lines()
            .map(line -> line.strip().replaceAll("\\s+", " "))
            .filter(line -> !line.matches("|at .*|Caused by: .*|\\.\\.\\. \\d+ more"))
            .filter(line -> step.filters.stream().allMatch(filter -> Pattern.compile(filter).matcher(line).find()))
            .toList();
    }

    static boolean matches(Step step) {
        List<String> left = new ArrayList<>(lines(step));
        for (String expected : step.expected) {
            String pattern = Pattern.quote(expected).replace("\u2026", "\\E.*\\Q");
            if (!left.stream().filter(line -> line.matches(pattern)).findFirst().map(left::remove).orElse(false)) return false;
        }
        return left.isEmpty();
    }
}
