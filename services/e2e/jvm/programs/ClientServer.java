import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs a client with default settings for each connection to the port that it prints, so that many clients need only one JVM.
 *
 * The first line is "produce BOOTSTRAP TOPIC" or "consume BOOTSTRAP TOPIC [GROUP PROTOCOL]". A producer sends each further line, and a
 * consumer stops at the next. Both answer with "record VALUE" for each record, "error TEXT" for a failure, and "closed" at the end.
 */
public final class ClientServer {
    public static void main(String[] args) throws IOException {
        try (var server = new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"))) {
            System.out.println("127.0.0.1:" + server.getLocalPort());
            while (true) {
                Socket socket = server.accept();
                new Thread(() -> serve(socket)).start();
            }
        }
    }

    private static void serve(Socket socket) {
        try (socket) {
            var in = new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8));
            var out = new PrintStream(socket.getOutputStream(), true, UTF_8);
            String[] words = in.readLine().split(" ");
            if (words[0].equals("produce")) {
                produce(words, in, out);
            } else {
                consume(words, in, out);
            }
            out.println("closed");
        } catch (IOException e) {
            e.printStackTrace();
        }
    }

    private static void produce(String[] words, BufferedReader in, PrintStream out) throws IOException {
        try (var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", words[1]), new StringSerializer(), new StringSerializer())) {
            in.lines().forEach(value -> producer.send(new ProducerRecord<>(words[2], value, value),
                (written, e) -> out.println(e == null ? "record " + value : "error " + e)));
        }
    }

    private static void consume(String[] words, BufferedReader in, PrintStream out) throws IOException {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", words[1], "auto.offset.reset", "earliest"));
        boolean member = words.length > 3;
        if (member) {
            config.putAll(Map.of("group.id", words[3], "group.protocol", words[4]));
        }
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            if (member) {
                consumer.subscribe(List.of(words[2]));
            } else {
                consumer.assign(consumer.partitionsFor(words[2]).stream().map(p -> new TopicPartition(p.topic(), p.partition())).toList());
            }
            while (!in.ready()) {
                consumer.poll(Duration.ofMillis(200)).forEach(r -> out.println("record " + r.value()));
            }
            in.readLine();
        }
    }
}
