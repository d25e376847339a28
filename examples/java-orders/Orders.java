import io.grpc.netty.NettyServerBuilder;
import java.io.IOException;
import java.net.InetSocketAddress;

/** A backend that handles pushes, publishes a message, and prints the messages of all orders. */
final class Orders {
  private Orders() {}

  public static void main(String[] args) throws IOException, InterruptedException {
    Skein skein = new Skein(Routers.connect());

    var server = NettyServerBuilder.forAddress(new InetSocketAddress("127.0.0.1", 50051))
        .addService(new OrderHandler())
        .maxInboundMessageSize(16 << 20) // the default of 4 MiB rejects larger pushes
        .build()
        .start();
    try {
      String cursor = skein.publish("order:1", "status", "{\"paid\": true}", "order-1-paid");
      System.out.println("published " + cursor);
      skein.subscribe("order:*",
          () -> System.out.println("subscribed; load the orders from your database now"),
          message -> System.out.println(message.getTopic() + " " + message.getPayload().getJson()));
    } finally {
      server.shutdown();
    }
  }
}
