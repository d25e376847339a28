package io.github.skeinmesh.client

import kotlinx.coroutines.CancellableContinuation
import kotlinx.coroutines.CoroutineDispatcher
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Delay
import kotlinx.coroutines.DisposableHandle
import kotlinx.coroutines.InternalCoroutinesApi
import kotlinx.coroutines.launch
import kotlinx.coroutines.yield
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.jsonObject
import kotlinx.serialization.json.jsonPrimitive
import okhttp3.Protocol
import okhttp3.Request
import okhttp3.Response
import okhttp3.WebSocket
import okhttp3.WebSocketListener
import okio.ByteString
import java.io.IOException
import java.util.PriorityQueue
import kotlin.coroutines.CoroutineContext
import kotlin.coroutines.resume
import kotlin.io.encoding.Base64
import kotlin.time.Duration
import kotlin.time.Duration.Companion.minutes
import kotlin.time.Duration.Companion.seconds

internal fun json(text: String) = Json.parseToJsonElement(text).jsonObject

internal fun jwt(claims: String) = "e30.${Base64.UrlSafe.encode(claims.toByteArray()).trimEnd('=')}.signature"

/** Runs coroutines on the thread of the test, in virtual time. */
@OptIn(InternalCoroutinesApi::class)
internal class VirtualTime :
    CoroutineDispatcher(),
    Delay {
    private class Task(val time: Long, val order: Int, val action: Runnable)

    private val tasks = PriorityQueue(compareBy<Task>({ it.time }, { it.order }))
    private var now = 0L
    private var scheduled = 0

    fun pass(time: Duration = Duration.ZERO) {
        val end = now + time.inWholeMilliseconds
        while (tasks.isNotEmpty() && tasks.peek().time <= end) {
            val task = tasks.poll()
            now = task.time
            task.action.run()
        }
        now = end
    }

    override fun dispatch(context: CoroutineContext, block: Runnable) {
        invokeOnTimeout(0, block, context)
    }

    override fun scheduleResumeAfterDelay(timeMillis: Long, continuation: CancellableContinuation<Unit>) {
        invokeOnTimeout(timeMillis, { continuation.resume(Unit) }, continuation.context)
    }

    override fun invokeOnTimeout(timeMillis: Long, block: Runnable, context: CoroutineContext): DisposableHandle {
        val task = Task(now + timeMillis, scheduled++, block)
        tasks += task
        return DisposableHandle { tasks -= task }
    }
}

/** A WebSocket whose server is the test. */
internal class FakeSocket(private val request: Request, val listener: WebSocketListener) : WebSocket {
    val written = mutableListOf<Frame>()
    var closeCode: Int? = null
    var isCancelled = false

    fun all(event: String) = written.filter { it.event == event }

    fun response(status: Int): Response.Builder = Response.Builder().request(request).protocol(Protocol.HTTP_1_1).code(status).message("")

    override fun request() = request

    override fun queueSize() = 0L

    override fun send(text: String) = written.add(Frame.decode(text))

    override fun send(bytes: ByteString) = error("the client sends no binary frames")

    override fun close(code: Int, reason: String?) = true.also { closeCode = code }

    override fun cancel() {
        isCancelled = true
    }
}

internal class MemoryStore : Store {
    val values = mutableMapOf<String, String>()
    var isBroken = false
    var beforeRead: suspend (key: String) -> Unit = {}
    var beforeWrite: suspend (key: String) -> Unit = {}

    fun has(text: String) = values.values.any { text in it }

    override suspend fun read(key: String): String? {
        beforeRead(key)
        return values[key].also { yield() }
    }

    override suspend fun write(key: String, value: String?) {
        beforeWrite(key)
        if (isBroken) throw IOException("the disk is full")
        if (value == null) values -= key else values[key] = value
    }
}

/** A client in virtual time. Each step runs until nothing more happens without a pause. */
internal class Scene(
    store: Store? = null,
    private val expectedUser: String? = null,
    hasTokens: Boolean = true,
    heartbeat: Duration = 60.minutes,
) {
    val time = VirtualTime()
    val scope = CoroutineScope(time + Engine(time))
    val sockets = mutableListOf<FakeSocket>()
    val socket get() = sockets.last()
    val errors = mutableListOf<SkeinException>()
    var requests = 0
    var token: suspend () -> String = { jwt("""{"sub": "ada", "jti": $requests}""") }
    val client = SkeinClient(
        "wss://example.com/socket",
        scope,
        getToken = suspend {
            requests++
            token()
        }.takeIf { hasTokens },
        store = store,
        httpClient = { request, listener -> FakeSocket(request, listener).also(sockets::add) },
        heartbeatInterval = heartbeat,
        expectedUser = expectedUser,
        onError = { errors += it },
    )

    fun <T> step(action: () -> T): T = action().also { time.pass() }

    fun upgrade() = step { socket.listener.onOpen(socket, socket.response(101).build()) }

    /** Admits the client as a user. The default is the expected one, or else a guest. */
    fun open(known: String? = null) {
        upgrade()
        socket.written.removeAt(0) // the heartbeat that asks for a first frame
        receive(Frame(null, null, "phoenix", "skein:user", json("""{"user": "${known ?: expectedUser.orEmpty()}"}""")))
    }

    fun connect(user: String? = null, known: String? = null) {
        step { client.connect(user) }
        open(known)
    }

    /** Closes the connection, and waits for the next attempt. */
    fun closeWith(code: Int, reason: String = "") {
        val ended = socket
        step { ended.listener.onClosing(ended, code, reason) }
        repeat(20) { if (socket === ended) time.pass(1.seconds) }
    }

    fun receive(frame: Frame) = step { socket.listener.onMessage(socket, frame.encode()) }

    fun broadcast(number: Int) = receive(Frame(null, "s:h:${number.toString(36)}", "room", "message", json("""{"n": $number}""")))

    fun reply(to: Frame, status: String = "ok", response: String = "{}") =
        receive(Frame(to.joinRef, to.ref, to.topic, "phx_reply", json("""{"status": "$status", "response": $response}""")))

    val join get() = socket.all("phx_join").last()

    fun accept(cursor: String = "s:h:0", recovered: Boolean = true) =
        reply(join, response = """{"_skein": {"cursor": "$cursor", "recovered": $recovered, "connection": "c"}}""")

    /** Connects, and joins the topic `room`. */
    fun room(onLoad: (suspend () -> Unit)? = null): SkeinChannel {
        val room = client.join("room", storeCursor = true, onLoad = onLoad)
        connect()
        accept()
        return room
    }

    /** Returns a list that grows by the numbers of the messages. */
    fun collect(channel: SkeinChannel): List<Int> = mutableListOf<Int>().also { numbers ->
        step { scope.launch { channel.messages.collect { numbers += it.number } } }
    }

    fun failureOf(message: Outgoing): String? {
        var reason: String? = null
        step { CoroutineScope(time).launch { reason = (runCatching { message.await() }.exceptionOrNull() as? SendException)?.reason } }
        return reason
    }
}

internal val Message.number get() = payload.jsonObject.getValue("n").jsonPrimitive.content.toInt()

internal fun scene(store: Store? = null, expectedUser: String? = null, test: Scene.() -> Unit) =
    Scene(store, expectedUser = expectedUser).test()
