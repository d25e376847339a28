package io.github.skeinmesh.client

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.channels.Channel
import kotlinx.coroutines.channels.trySendBlocking
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.delay
import kotlinx.coroutines.launch
import kotlinx.coroutines.yield
import okhttp3.Request
import okhttp3.Response
import okhttp3.WebSocket
import okhttp3.WebSocketListener
import okio.ByteString
import java.net.ProtocolException
import java.net.SocketTimeoutException
import java.net.URLEncoder
import java.util.concurrent.TimeoutException
import java.util.concurrent.atomic.AtomicInteger
import java.util.concurrent.atomic.AtomicReference
import kotlin.time.Duration
import kotlin.time.Duration.Companion.seconds

internal const val HEARTBEAT_TOPIC = "phoenix"

/** The usual time for a handshake, a join, a call of the app, or a heartbeat after a change of the network. */
internal val timeout = 10.seconds

internal fun silence(time: Duration = timeout) = TimeoutException("no response in $time")

private const val FORBIDDEN = 403
private const val NORMAL_CLOSURE = 1000
private const val DISCONNECTED = 1001
private const val TOO_LARGE = 1009
private const val PLANNED_MOVE = 1012
private const val REFUSED = 4403
private const val READ_AHEAD = 64 // frames
private val needToken = setOf(401, FORBIDDEN, 1008)

/** Where and how a client connects. */
internal class Endpoint(mount: String, params: Map<String, String>, sockets: WebSocket.Factory, val heartbeat: Duration) {
    val dialer = Dialer(sockets)
    val handshakes = Patience(longest = longestRequest)

    /** A large message on a slow network looks like a dead connection, and the next connection carries it again. */
    val silences = Patience(heartbeat)
    private val request: Request

    init {
        require(heartbeat.isPositive()) { "heartbeatInterval must be positive, but is $heartbeat" }
        val path = mount.substringBefore('?').trimEnd('/').removeSuffix("/websocket")
        val own = mapOf("vsn" to "2.0.0", "_skein_wait" to "1", "_skein_identify" to "1")
        val added = (params + own).map { (name, value) -> "${escape(name)}=${escape(value)}" }
        val query = (listOf(mount.substringAfter('?', "")) + added).filter { it.isNotEmpty() }.joinToString("&")
        // The error of OkHttp can quote the URL, whose password and parameters are secrets.
        val built = runCatching { Request.Builder().url("$path/websocket?$query").build() }.getOrNull()
        request = requireNotNull(built) { "url must look like wss://example.com/socket" }
    }

    // The token travels as that of phoenix.js does. Proxies log URLs, and the interceptors of many apps replace the header Authorization.
    fun dial(token: Token?, listener: WebSocketListener): WebSocket {
        val builder = request.newBuilder()
        if (token != null) builder.header("Sec-WebSocket-Protocol", "phoenix, base64url.bearer.phx.${token.encoded}")
        return dialer.dial(builder.build(), listener)
    }

    private fun escape(text: String) = URLEncoder.encode(text, "UTF-8")
}

/** Why a connection has ended. [error] is null if that was planned. */
internal class Ending(
    val error: ConnectionException? = null,
    val retryTime: Duration = Duration.ZERO,
    val refusal: String? = null,
    val isMoveAnnounced: Boolean = false,
) {
    val needsToken get() = refusal != null || error?.code in needToken
    val revokesToken get() = error?.code == DISCONNECTED
    val tooLarge get() = error?.code == TOO_LARGE

    /** Messages in transit count this against them. One that is too large is found in another way. */
    val isFailure get() = error != null && !tooLarge
}

/** One WebSocket with its heartbeats. It uses the current token of [tokens]. */
internal class Connection(private val endpoint: Endpoint, val tokens: Tokens?) {
    val token = tokens?.current

    /** An edge can ignore an expired token of a connection, but it refuses that of a join. */
    val validToken = token?.takeUnless { it.isExpired }

    // The threads of OkHttp use these too.
    private val opened = CompletableDeferred<Boolean>()
    private val frames = Channel<Result<Frame>>(READ_AHEAD)
    private val firstEnding = AtomicReference<Ending?>()
    private val arrivals = AtomicInteger()

    private val socket = endpoint.dial(token, Listener())
    var wasOpen = false
        private set
    private var isClosed = false
    private var lastRef = 0L
    private var largest = 0
    private var check: String? = null // the ref of the heartbeat of checkCaughtUp, until the next one is due

    val ending get() = firstEnding.get() ?: Ending()

    /** Tells the author of the largest frame that the edge has refused a frame for its size. */
    var onLargestRefused: () -> Unit = {}
        private set

    fun nextRef() = (++lastRef).toString()

    /** Returns the first frame, because only that shows whether the edge admits the client, and as whom. */
    suspend fun open(): Frame? {
        val patience = endpoint.handshakes
        val limit = patience.limit
        val result = patience.within { opened.await() }.getOrNull()
        if (result == null) end(Ending(ConnectionException("the connection did not open in $limit")))
        if (result == null || ending.error?.cause is SocketTimeoutException) endpoint.dialer.skipAddress()
        wasOpen = result == true
        // An edge can admit a client without a user if its token has expired during the handshake.
        if (!wasOpen || validToken?.isExpired == true) return null
        beat() // If a proxy has dropped the handshake's parameters, the edge sends nothing unasked.
        val first = patience.within { frames.receive() }.getOrElse { Result.failure(silence(limit)) }
        first.onSuccess { patience.succeeded() }
        first.onFailure { end(Ending(ConnectionException("cannot read the first frame", cause = it))) }
        return first.getOrNull().takeUnless { isClosed }
    }

    fun refuse(reason: String, status: Int?) = end(Ending(ConnectionException("$REFUSAL: $reason", status), refusal = reason))

    /** Passes on frames until the connection ends. */
    suspend fun receive(onError: (SkeinException) -> Unit, onFrame: (Frame) -> Unit): Unit = coroutineScope {
        val heartbeats = launch {
            delay(endpoint.heartbeat)
            while (firstEnding.get() == null) probe(endpoint.silences.limit)
        }
        for (frame in frames) {
            if (isClosed) break
            frame.fold(onFrame) { onError(ConnectionException("cannot read a frame", cause = it)) }
            yield() // A burst must not starve the collectors.
        }
        heartbeats.cancel()
    }

    /** If the frame cannot be written, the connection is ending, and the listener learns why. */
    fun write(frame: Frame, onRefused: () -> Unit = {}) {
        val text = frame.encode()
        val size = text.utf8Size()
        if (socket.send(text) && size > largest) {
            largest = size
            onLargestRefused = onRefused
        }
    }

    fun close() {
        if (isClosed) return
        isClosed = true
        end(Ending())
        if (wasOpen) socket.close(NORMAL_CLOSURE, null) else socket.cancel()
        while (frames.tryReceive().isSuccess) continue // This frees a reader that waits for room.
    }

    /** Drops the connection unless something arrives in time. Heartbeats continue, or the edge would find it idle. */
    suspend fun probe(limit: Duration) {
        val before = arrivals.get()
        var left = limit
        while (left.isPositive()) {
            check = null
            beat()
            delay(minOf(left, endpoint.heartbeat))
            if (arrivals.get() != before) return
            left -= endpoint.heartbeat
        }
        if (firstEnding.get() == null) endpoint.silences.timedOut()
        end(Ending(ConnectionException("no reply to a heartbeat in $limit")))
        socket.cancel()
    }

    /** Follows each frame. The extra time ends when no channel is behind, and no replay holds up a heartbeat. */
    fun checkCaughtUp(frame: Frame, isBehind: () -> Boolean) {
        when {
            !endpoint.silences.isExtended || isBehind() -> check = null
            check == null -> check = beat()
            check == frame.ref -> endpoint.silences.succeeded()
        }
    }

    private fun beat() = nextRef().also { write(Frame(null, it, HEARTBEAT_TOPIC, "heartbeat")) }

    private fun end(ending: Ending) {
        firstEnding.compareAndSet(null, ending)
        opened.complete(false)
        frames.close()
    }

    private inner class Listener : WebSocketListener() {
        override fun onOpen(webSocket: WebSocket, response: Response) {
            opened.complete(true)
        }

        override fun onMessage(webSocket: WebSocket, text: String) = pass { Frame.decode(text) }

        override fun onMessage(webSocket: WebSocket, bytes: ByteString) = pass { Frame.decode(bytes.toByteArray()) }

        override fun onClosing(webSocket: WebSocket, code: Int, reason: String) {
            val details = parseOrNull(reason)
            if (code == REFUSED) return refuse(details["reason"].text ?: "rejected", details["status"].text?.toIntOrNull() ?: FORBIDDEN)
            val error = ConnectionException("the server closed the connection with $code $reason".trim(), code)
            end(Ending(error.takeIf { code != PLANNED_MOVE }, retryTimeIn(details)))
        }

        override fun onFailure(webSocket: WebSocket, t: Throwable, response: Response?) {
            // OkHttp 3 does not know this close code, and names it only in the text of an error.
            if (t is ProtocolException && t.message.orEmpty().startsWith("Code $PLANNED_MOVE ")) return end(Ending())
            val seconds = response?.header("Retry-After")?.toLongOrNull() ?: 0
            end(Ending(ConnectionException("the connection failed", response?.let(OkHttpVersions::status), t), retryTime(seconds.seconds)))
        }

        // Blocking the thread of OkHttp slows down the server. JSON that is nested too deeply throws an Error, so all are caught.
        private fun pass(decode: () -> Frame) {
            arrivals.incrementAndGet()
            val frame = runCatching(decode)
            val announcesMove = frame.getOrNull()?.announcesMove == true
            if (announcesMove) end(Ending(isMoveAnnounced = true)) else frames.trySendBlocking(frame)
        }
    }
}
