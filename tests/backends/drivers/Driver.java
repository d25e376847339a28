import com.google.common.base.Throwables;
import com.google.gson.Gson;
import com.google.gson.JsonObject;
import io.grpc.StatusRuntimeException;
import io.grpc.netty.NettyServerBuilder;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.Scanner;

/** The driver for the code of examples/java-orders, see ../doc.go. */
final class Driver {
  private static final Gson JSON = new Gson();

  private Driver() {}

  public static void main(String[] args) throws IOException {
    Skein skein = new Skein(Routers.connect());
    String[] address = System.getenv("SKEIN_HANDLER").split(":");
    NettyServerBuilder.forAddress(new InetSocketAddress(address[0], Integer.parseInt(address[1])))
        .addService(new OrderHandler())
        .build()
        .start();
    new Thread(() -> subscribe(skein)).start();
    Scanner lines = new Scanner(System.in, StandardCharsets.UTF_8);
    while (lines.hasNextLine()) {
      String[] fields = lines.nextLine().split(" ");
      new Thread(() -> publish(skein, fields[0], Integer.parseInt(fields[1]), fields[2])).start();
    }
  }

  private static void publish(Skein skein, String id, int bytes, String topic) {
    try {
      skein.publish(topic, "e", JSON.toJson(Map.of("id", id, "pad", "x".repeat(bytes))), id);
      System.out.println("ok " + id);
    } catch (StatusRuntimeException error) {
      System.out.println("failed " + id + " " + describe(error));
    } catch (InterruptedException error) {
      throw new IllegalStateException(error);
    }
  }

  private static void subscribe(Skein skein) {
    try {
      skein.subscribe("order:*", () -> System.out.println("subscribed"), message -> {
        JsonObject payload = JSON.fromJson(message.getPayload().getJson(), JsonObject.class);
        System.out.println("message " + payload.get("id").getAsString());
      });
    } catch (StatusRuntimeException error) {
      System.out.println("ended " + describe(error));
    } catch (InterruptedException error) {
      throw new IllegalStateException(error);
    }
  }

  private static String describe(StatusRuntimeException error) {
    String text = Throwables.getCausalChain(error).toString();
    return error.getStatus().getCode() + " " + text.replace('\n', ' ');
  }
}
