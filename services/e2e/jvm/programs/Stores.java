import java.net.InetAddress;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import javax.net.ssl.SSLServerSocket;
import javax.net.ssl.SSLSocket;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;
import org.jose4j.jwk.JsonWebKeySet;
import org.jose4j.jwt.consumer.JwtConsumerBuilder;
import org.jose4j.keys.resolvers.JwksVerificationKeyResolver;

/** Makes stores with keytool, and uses stores and key sets as Kafka does. The first argument says which. */
public final class Stores {
    public static void main(String[] args) throws Exception {
        List<String> rest = List.of(args).subList(1, args.length);
        switch (args[0]) {
            case "keytool" -> keytool(rest);
            case "serve" -> serve(rest);
            default -> new JwtConsumerBuilder().setSkipDefaultAudienceValidation()
                .setVerificationKeyResolver(new JwksVerificationKeyResolver(new JsonWebKeySet(args[1]).getJsonWebKeys())).build().process(args[2]);
        }
    }

    /** Runs keytool in this JVM, which is far quicker than starting one each time. */
    private static void keytool(List<String> args) throws Exception {
        List<String> rest = new ArrayList<>(), properties = new ArrayList<>();
        for (String arg : args) {
            if (arg.startsWith("-J-D")) {
                String[] pair = arg.substring(4).split("=");
                System.setProperty(pair[0], pair[1]);
                properties.add(pair[0]);
            } else {
                rest.add(arg);
            }
        }
        rest.add("-debug"); // Throws, where it would exit.
        try {
            Class.forName("sun.security.tools.keytool.Main").getMethod("main", String[].class).invoke(null, (Object) rest.toArray(new String[0]));
        } finally {
            properties.forEach(System::clearProperty);
        }
    }

    /** Takes Kafka's ssl.* settings as key=value, prints an address, and answers TLS handshakes there until the JVM ends. */
    private static void serve(List<String> settings) throws Exception {
        Map<String, String> given = new HashMap<>();
        settings.forEach(setting -> given.put(setting.split("=", 2)[0], setting.split("=", 2)[1]));
        DefaultSslEngineFactory factory = new DefaultSslEngineFactory();
        factory.configure(new ConfigDef().withClientSslSupport().parse(given));
        SSLServerSocket server = (SSLServerSocket) factory.sslContext().getServerSocketFactory().createServerSocket(0, 8, InetAddress.getByName("127.0.0.1"));
        server.setWantClientAuth(true);
        Thread thread = new Thread(() -> {
            while (true) {
                try (SSLSocket socket = (SSLSocket) server.accept()) {
                    socket.startHandshake();
                } catch (Exception reportedByTheClient) {
                    continue;
                }
            }
        });
        thread.setDaemon(true);
        thread.start();
        System.out.println("serving 127.0.0.1:" + server.getLocalPort());
    }
}
