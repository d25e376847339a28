import io.grpc.ConnectivityState;
import io.grpc.Context;
import io.grpc.Deadline;
import io.grpc.ManagedChannel;
import io.grpc.Status.Code;
import io.grpc.StatusRuntimeException;
import java.util.Iterator;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.logging.Level;
import java.util.logging.Logger;
import skein.payload.v1.PayloadOuterClass.Payload;
import skein.router.v1.Router.HistoryRequest;
import skein.router.v1.Router.Message;
import skein.router.v1.Router.PublishRequest;
import skein.router.v1.Router.SubscribeRequest;
import skein.router.v1.Router.TopicSubscription;
import skein.router.v1.RouterServiceGrpc;
import skein.router.v1.RouterServiceGrpc.RouterServiceBlockingStub;

/** Publishes and subscribes, also while routers restart or fail. All threads can share it. */
final class Skein {
  private static final Logger LOG = Logger.getLogger("skein");

  // gRPC and proxies report a failed router with any of these codes.
  private static final Set<Code> TEMPORARY = Set.of(
      Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED, Code.UNKNOWN, Code.INTERNAL, Code.CANCELLED);
  // After these codes, another subscription would fail too.
  private static final Set<Code> FINAL = Set.of(
      Code.INVALID_ARGUMENT, Code.UNAUTHENTICATED, Code.PERMISSION_DENIED, Code.UNIMPLEMENTED);

  private final ManagedChannel channel;
  private final RouterServiceBlockingStub router;

  Skein(ManagedChannel channel) {
    this.channel = channel;
    this.router = RouterServiceGrpc.newBlockingStub(channel);
  }

  /** Publishes a message once for each key, even if a router fails, and returns its cursor. */
  String publish(String topic, String event, String json, String key) throws InterruptedException {
    PublishRequest request = PublishRequest.newBuilder()
        .setTopic(topic)
        .setEvent(event)
        .setPayload(Payload.newBuilder().setJson(json))
        .setIdempotencyKey(key)
        .build();
    Deadline giveUp = Deadline.after(30 + Routers.EXTRA_SECONDS, TimeUnit.SECONDS);
    for (int failures = 0; ; failures++) {
      try {
        return router.withDeadlineAfter(5, TimeUnit.SECONDS).publish(request).getCursor();
      } catch (StatusRuntimeException error) {
        if (!TEMPORARY.contains(error.getStatus().getCode())) {
          throw error;
        }
        if (giveUp.isExpired()) {
          throw explained(error, topic);
        }
      }
      pause(failures);
    }
  }

  /**
   * Passes on the messages of a topic or a prefix, until the thread is interrupted. It runs
   * load at the start, and whenever messages may be lost.
   */
  void subscribe(String pattern, Runnable load, Consumer<Message> handle)
      throws InterruptedException {
    var request = SubscribeRequest.newBuilder()
        .addTopics(TopicSubscription.newBuilder().setPattern(pattern))
        .setResumeToken("");
    for (int failures = 0; ; failures++) {
      Context.CancellableContext stream = Context.current().withCancellation();
      Context outer = stream.attach();
      var responses = router.subscribe(request.build());
      stream.detach(outer);
      try {
        while (hasNext(responses, stream)) {
          var response = responses.next();
          if (response.hasSubscribed() && !response.getSubscribed().getContinued()) {
            load.run();
          } else if (response.hasMessage()) {
            handle.accept(response.getMessage());
          }
          request.setResumeToken(response.getResumeToken());
          failures = 0;
        }
      } finally {
        stream.cancel(null);
      }
      pause(failures);
    }
  }

  /** Waits for the next response. It returns false if the stream has to be opened again. */
  private static boolean hasNext(Iterator<?> responses, Context.CancellableContext stream) {
    // A proxy responds to pings even if the router is frozen, so only silence reveals that.
    CompletableFuture<Boolean> watchdog = new CompletableFuture<>();
    watchdog.orTimeout(15 + Routers.EXTRA_SECONDS, TimeUnit.SECONDS).exceptionally(stream::cancel);
    try {
      return responses.hasNext();
    } catch (StatusRuntimeException error) {
      if (FINAL.contains(error.getStatus().getCode())) {
        throw error;
      }
      LOG.log(Level.INFO, "subscribing again after {0}", error.getStatus());
      return false;
    } finally {
      watchdog.complete(true);
    }
  }

  private void pause(int failures) throws InterruptedException {
    long longest = 100L << Math.min(failures, 4);
    Thread.sleep(ThreadLocalRandom.current().nextLong(longest / 2, longest));
    channel.resetConnectBackoff(); // otherwise gRPC waits up to two minutes to reconnect
  }

  /** A publish waits for a connection, and does not learn why there is none. A read does. */
  private StatusRuntimeException explained(StatusRuntimeException error, String topic) {
    if (channel.getState(false) != ConnectivityState.READY) {
      try {
        router.history(HistoryRequest.newBuilder().setTopic(topic).setPageSize(1).build());
      } catch (StatusRuntimeException cause) {
        return cause.getStatus().getCode() == Code.UNAVAILABLE ? cause : error;
      }
    }
    return error;
  }
}
