import java.io.ByteArrayInputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.HexFormat;
import java.util.Scanner;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;

/** Java's side of compare.py. It has the input and the output of certificate_probe.rs, and uses the trust manager that Kafka uses. */
public class Oracle {
    public static void main(String[] arguments) throws Exception {
        var input = new Scanner(System.in);
        while (input.hasNextLine()) {
            try {
                String user = check(input.nextLine().equals("client"));
                System.out.println("ok " + HexFormat.of().formatHex(user.getBytes(StandardCharsets.UTF_8)));
            } catch (CertificateException | RuntimeException error) {
                // Contradictory name constraints cause a RuntimeException, which also ends a handshake.
                System.out.println("refused " + error.toString().replaceAll("[^ -~]", "?"));
            }
        }
    }

    static String check(boolean isClient) throws Exception {
        var store = KeyStore.getInstance("JKS");
        store.load(null, null);
        store.setCertificateEntry("trusted", read("trusted.pem")[0]);
        var factory = TrustManagerFactory.getInstance("PKIX");
        factory.init(store);
        var manager = (X509TrustManager) factory.getTrustManagers()[0];
        var chain = read("chain.pem");
        if (isClient) {
            manager.checkClientTrusted(chain, "EC");
            return chain[0].getSubjectX500Principal().getName();
        }
        // This is the key exchange that Java names for TLS 1.3.
        manager.checkServerTrusted(chain, "UNKNOWN");
        return "";
    }

    static X509Certificate[] read(String file) throws Exception {
        var bytes = new ByteArrayInputStream(Files.readAllBytes(Path.of(file)));
        return CertificateFactory.getInstance("X.509").generateCertificates(bytes).toArray(new X509Certificate[0]);
    }
}
