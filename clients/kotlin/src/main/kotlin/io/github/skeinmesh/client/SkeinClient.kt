package io.github.skeinmesh.client

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.flow.StateFlow
import kotlinx.coroutines.flow.asStateFlow
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonPrimitive
import okhttp3.Dispatcher
import okhttp3.OkHttpClient
import okhttp3.WebSocket
import java.io.Closeable
import java.util.concurrent.Executors
import kotlin.time.Duration
import kotlin.time.Duration.Companion.seconds

/** The state of the connection of a [SkeinClient]. */
public enum class ConnectionState {
    /** The app has not connected, or has disconnected. */
    Closed,

    /** The client gets a token, or opens the WebSocket. */
    Connecting,

    /** The server has admitted the client. */
    Open,

    /** The client pauses before its next attempt. */
    Waiting,
}

/**
 * A connection to Skein that loses no message in either direction, or tells the app that it did.
 *
 * Except for [closeAndJoin], its functions return at once. You can call them on any thread, and they take effect in their order.
 *
 * @param url the mount, such as `wss://example.com/socket`.
 * @param scope is the parent of the client's coroutines, and cancelling it has the effect of [close]. All callbacks run on its dispatcher.
 * @param getToken returns a new token from your backend. If it throws or takes more than 10 s, the client calls it again later.
 * @param store lets unsent messages survive the end of the app, and cursors if you ask for that. Only one open client may use it at a time.
 * @param params are added to the URL, for the connect handler.
 * @param httpClient opens the WebSockets. Pass the [OkHttpClient] of your app to share its threads and its settings for TLS.
 * @param heartbeatInterval is the time between two heartbeats. A connection that stays silent for this long after one is replaced.
 * @param expectedUser is the user as the server names it. The client never sends, shows or deletes anything of another user, and sends its
 * stored messages without a [join]. Create a new client at each login.
 * @param onError receives the errors that no caller waits for. The client continues after each. By default, they are logged.
 * @throws IllegalArgumentException if [url] is not valid, or [heartbeatInterval] is not positive.
 */
public class SkeinClient(
    url: String,
    scope: CoroutineScope,
    getToken: (suspend () -> String)? = null,
    store: Store? = null,
    params: Map<String, String> = emptyMap(),
    httpClient: WebSocket.Factory = defaultHttpClient(),
    heartbeatInterval: Duration = 30.seconds,
    expectedUser: String? = null,
    onError: (SkeinException) -> Unit = ::log,
) : Closeable {
    init {
        requireAcceptable(JsonPrimitive(expectedUser), "expectedUser")
    }

    private val endpoint = Endpoint(url, params + listOfNotNull(expectedUser?.let { "_skein_user" to it }), httpClient, heartbeatInterval)
    private val core = Core(Host(scope, onError), store, expectedUser)
    private val connector = Connector(core, endpoint, getToken)

    /** The state of the connection, for example for a sign that the app is offline. */
    public val state: StateFlow<ConnectionState> = core.state.asStateFlow()

    /** Why the server has refused the latest attempt to connect, if it has: `another user`, or the reason of a logout. */
    public val refusal: StateFlow<String?> = core.refusal.asStateFlow()

    /**
     * Connects, and stays connected until [disconnect]. A further call does nothing, unless it names another user.
     *
     * A client without `expectedUser` follows whoever is logged in. When the server names another user, or this call another [user], unsent
     * messages fail. A client with `expectedUser` takes over the stored messages that such a client has left under the name [user].
     */
    public fun connect(user: String? = null): Unit = core.host.post { connector.connect(user) }

    /** Closes the connection, and drops the token. Channels and unsent messages stay, and continue after the next [connect]. */
    public fun disconnect(): Unit = core.host.post { connector.disconnect() }

    /** Reconnects at once, or checks that the open connection still works. Call it when the device has a new network. */
    public fun networkAvailable(): Unit = core.host.post { connector.networkAvailable() }

    /** Gets a new token, and uses it for all channels. Call it when the rights of the user have changed. */
    public fun refreshToken(): Unit = core.host.post { connector.refreshToken() }

    /**
     * Joins a topic, and stays joined until [SkeinChannel.leave]. It needs no connection yet. Several screens can join one topic.
     *
     * @param params go to the join handler. Channels that share a topic use those of the first one.
     * @param storeCursor lets a later channel, also after a restart, continue behind the last handled message, without a call of [onLoad].
     * Set it only if the app stores the state of this topic too. It has no effect without a store.
     * @param onRestore receives each message that an earlier run or channel has left unsent, once it is known to be the current user's.
     * @param onLoad loads the state of the topic from your backend. It runs after the first join, and whenever messages are missing.
     * Messages wait for it. If it throws, the client calls it again later. It can bring the same data as a message, so merge both by id.
     * Without it, `onError` receives a [GapException] whenever messages are missing.
     */
    public fun join(
        topic: String,
        params: JsonObject = emptyObject,
        storeCursor: Boolean = false,
        onRestore: (Outgoing) -> Unit = {},
        onLoad: (suspend () -> Unit)? = null,
    ): SkeinChannel {
        require(topic.isNotEmpty() && topic != HEARTBEAT_TOPIC) { "\"$topic\" cannot be the name of a topic" }
        requireAcceptable(params, "the parameters of the join")
        val screen = Screen(core, topic, params, storeCursor, onRestore, onLoad)
        core.host.post { core.open(screen) }
        return SkeinChannel(core, screen)
    }

    /**
     * Ends the client for good. Unsent messages that stay in the store fail with `client closed`, and the next client sends them.
     * The others fail with `channel closed`. You can create the next client at once, because it waits for the last writes.
     */
    override fun close() {
        core.host.isClosing = true
        core.host.post { core.shutDown() }
    }

    /**
     * Calls [close], and waits for the last writes to the store, which get 10 s. Call it before the process exits.
     *
     * @throws StoreException if the store has failed to save or remove an unsent message. The client is closed all the same.
     */
    public suspend fun closeAndJoin() {
        close()
        core.finished.await()?.let { throw it }
    }
}

private fun log(error: SkeinException) = logger.warning(error.message)

// The idle threads of OkHttp's own pool would keep a JVM alive for a minute after its last client has closed.
private fun defaultHttpClient(): OkHttpClient {
    val threads = Executors.newCachedThreadPool { task -> Thread(task, "Skein").apply { isDaemon = true } }
    return OkHttpClient.Builder().dispatcher(Dispatcher(threads)).build()
}
