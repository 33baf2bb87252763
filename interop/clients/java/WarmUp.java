import java.io.ByteArrayInputStream;
import java.nio.file.*;
import kafka.server.*;
import org.apache.kafka.common.utils.*;
import org.apache.kafka.tools.*;

/** Loads the classes of a broker and of the usual tools, so that the VM can archive them: WarmUp.java FOLDER PORT CONTROLLER_PORT. */
public class WarmUp {
    public static void main(String[] arguments) throws Exception {
        org.apache.kafka.common.utils.internals.Exit.setExitProcedure((status, message) -> {});
        try {
            run(Path.of(arguments[0]), "127.0.0.1:" + arguments[1], "127.0.0.1:" + arguments[2]);
        } finally {
            // The broker's threads would keep the VM alive.
            System.exit(0);
        }
    }

    static void run(Path folder, String broker, String controller) throws Exception {
        var properties = Files.writeString(folder.resolve("server.properties"), """
            node.id=1
            process.roles=broker,controller
            log.dirs=%s
            listeners=PLAINTEXT://%s,CONTROLLER://%s
            controller.quorum.voters=1@%3$s
            controller.listener.names=CONTROLLER
            offsets.topic.replication.factor=1
            offsets.topic.num.partitions=1
            group.initial.rebalance.delay.ms=0
            """.formatted(folder.resolve("data"), broker, controller)).toString();
        kafka.tools.StorageTool.main(new String[] {"format", "-t", "milena0123456789abcdef", "-c", properties});
        new KafkaRaftServer(KafkaConfig.fromProps(Utils.loadProps(properties), false), Time.SYSTEM).startup();
        var topic = "--bootstrap-server " + broker + " --topic t";
        TopicCommand.main((topic + " --create").split(" "));
        System.setIn(new ByteArrayInputStream("record\n".getBytes()));
        ConsoleProducer.main(topic.split(" "));
        org.apache.kafka.tools.consumer.ConsoleConsumer.main((topic + " --from-beginning --max-messages 1").split(" "));
    }
}
