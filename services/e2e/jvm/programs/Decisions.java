import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.metrics.internals.PluginMetricsImpl;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.metadata.authorizer.StandardAcl;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;
import org.apache.kafka.server.authorizer.Action;
import org.apache.kafka.server.authorizer.AuthorizableRequestContext;

/** Reads ACLs and questions, one on each line, and prints what Kafka's StandardAuthorizer decides. */
public final class Decisions {
    private record Client(KafkaPrincipal principal, InetAddress clientAddress, String listenerName, SecurityProtocol securityProtocol,
            int requestType, int requestVersion, String clientId, int correlationId) implements AuthorizableRequestContext {}

    public static void main(String[] unused) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        StandardAuthorizer authorizer = null;
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] f = line.split(" ");
            if (f[0].equals("reset")) {
                authorizer = new StandardAuthorizer();
                authorizer.configure(Map.of("allow.everyone.if.no.acl.found", f[1]));
                authorizer.withPluginMetrics(new PluginMetricsImpl(new Metrics(), Map.of()));
                authorizer.completeInitialLoad();
                continue;
            }
            AclOperation operation = AclOperation.fromCode(Byte.parseByte(f[3]));
            ResourceType type = ResourceType.fromCode(Byte.parseByte(f[4]));
            if (f[0].equals("acl")) {
                authorizer.addAcl(Uuid.randomUuid(),
                    new StandardAcl(type, f[5], PatternType.valueOf(f[6]), f[1], f[2], operation, AclPermissionType.valueOf(f[7])));
                continue;
            }
            String[] principal = f[1].split(":", 2);
            Client client = new Client(new KafkaPrincipal(principal[0], principal[1]), InetAddress.getByName(f[2]), "", SecurityProtocol.PLAINTEXT, 0, 0, "", 0);
            Action action = new Action(operation, new ResourcePattern(type, f[5], PatternType.LITERAL), 1, false, false);
            System.out.println(authorizer.authorize(client, List.of(action)).get(0) + " " + authorizer.authorizeByResourceType(client, AclOperation.WRITE, type));
        }
    }
}
