import com.google.gson.Gson;
import com.google.gson.reflect.TypeToken;
import io.grpc.ChannelCredentials;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.TlsChannelCredentials;
import io.grpc.stub.MetadataUtils;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.Security;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/** Connects to the routers that the environment variables name. */
final class Routers {
  /** If the fleet tolerates pauses of a router, the waits for one grow by the same amount. */
  static final int EXTRA_SECONDS = failureTimeoutSeconds() - 3;

  private Routers() {}

  /** Returns a channel to all routers. Call it once, before the program looks up any name. */
  static ManagedChannel connect() throws IOException {
    // Find a router at a new address within a second. The JVM and gRPC each cache it for 30 s.
    Security.setProperty("networkaddress.cache.ttl", "1");
    Security.setProperty("networkaddress.cache.negative.ttl", "1");
    System.setProperty("networkaddress.cache.ttl", "1");

    Map<String, ?> config = new Gson().fromJson(
        Files.readString(Path.of("service_config.json")),
        new TypeToken<Map<String, Object>>() {}.getType());
    return Grpc.newChannelBuilder(System.getenv("SKEIN_TARGET"), credentials())
        .overrideAuthority("skein.internal") // the name in the certificates of the routers
        .intercept(MetadataUtils.newAttachHeadersInterceptor(headers()))
        .defaultServiceConfig(config)
        .enableRetry()
        .keepAliveTime(10, TimeUnit.SECONDS) // notices a frozen router within 12 s, by default
        .keepAliveTimeout(2 + EXTRA_SECONDS, TimeUnit.SECONDS)
        .keepAliveWithoutCalls(true)
        .maxInboundMessageSize(16 << 20)
        .build();
  }

  private static int failureTimeoutSeconds() {
    String value = System.getenv("SKEIN_FAILURE_TIMEOUT");
    if (value == null || value.isEmpty()) {
      return 3;
    }
    if (!value.matches("([3-9]|1[0-9]|20)s")) {
      throw new IllegalArgumentException("SKEIN_FAILURE_TIMEOUT must be 3s to 20s, got " + value);
    }
    return Integer.parseInt(value.replace("s", ""));
  }

  private static ChannelCredentials credentials() throws IOException {
    String ca = System.getenv("SKEIN_TLS_CA");
    if (ca == null) {
      return InsecureChannelCredentials.create();
    }
    return TlsChannelCredentials.newBuilder().trustManager(new File(ca)).build();
  }

  private static Metadata headers() {
    Metadata headers = new Metadata();
    String key = System.getenv("SKEIN_API_KEY");
    if (key != null) {
      key = key.strip();
      if (!key.matches("[ -~]*")) { // gRPC would log the value
        throw new IllegalArgumentException("SKEIN_API_KEY must be one line of ASCII");
      }
      var authorization = Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER);
      headers.put(authorization, "Bearer " + key);
    }
    return headers;
  }
}
