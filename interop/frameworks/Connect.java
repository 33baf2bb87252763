import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.connect.cli.ConnectDistributed;

/** A distributed worker that copies in.txt to a topic, exactly once, and the topic to out.txt. */
public class Connect {
    public static void main(String[] args) throws Exception {
        var settings = new HashMap<>(Map.of(
            "bootstrap.servers", args[0], "group.id", "connect", "listeners", "http://127.0.0.1:0", "plugin.discovery", "service_load",
            "exactly.once.source.support", "enabled", "consumer.isolation.level", "read_committed", "offset.flush.interval.ms", "500"));
        for (var name : new String[] {"config", "offset", "status"}) settings.put(name + ".storage.topic", "connect-" + name);
        for (var name : new String[] {"key", "value"}) settings.put(name + ".converter", "org.apache.kafka.connect.storage.StringConverter");
        var url = new ConnectDistributed().startConnect(settings).rest().serverUrl();
        for (var connector : Map.of(
            "source", "{'connector.class':'FileStreamSource', 'file':'in.txt', 'topic':'out', 'exactly.once.support':'required'}",
            "sink", "{'connector.class':'FileStreamSink', 'file':'out.txt', 'topics':'out'}").entrySet()) {
            var request = HttpRequest.newBuilder(url.resolve("/connectors/" + connector.getKey() + "/config"))
                .header("Content-Type", "application/json").PUT(HttpRequest.BodyPublishers.ofString(connector.getValue().replace('\'', '"')));
            // The worker refuses requests during a rebalance.
            while (HttpClient.newHttpClient().send(request.build(), HttpResponse.BodyHandlers.discarding()).statusCode() >= 300) Thread.sleep(500);
        }
    }
}
