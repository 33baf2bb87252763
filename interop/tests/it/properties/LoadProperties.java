import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.StringReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import java.util.Properties;

/** Each line of the input is a properties file in hex. Prints a line for each: its settings in order, or "refused". */
public class LoadProperties {
    public static void main(String[] arguments) throws Exception {
        StringBuilder output = new StringBuilder();
        for (String file : Files.readAllLines(Path.of(arguments[0]))) {
            StringBuilder settings = new StringBuilder();
            Properties properties = new Properties() {
                @Override
                public Object put(Object key, Object value) {
                    settings.append(hex((String) key)).append('=').append(hex((String) value)).append(' ');
                    return null;
                }
            };
            try {
                properties.load(new StringReader(new String(HexFormat.of().parseHex(file), UTF_8)));
                output.append(settings).append('\n');
            } catch (IllegalArgumentException malformed) {
                output.append("refused\n");
            }
        }
        System.out.print(output);
    }

    /** UTF-8 has no form for half of a surrogate pair, so that becomes U+FFFD. */
    private static String hex(String text) {
        int[] points = text.codePoints().map(point -> Character.getType(point) == Character.SURROGATE ? 0xfffd : point).toArray();
        return HexFormat.of().formatHex(new String(points, 0, points.length).getBytes(UTF_8));
    }
}
