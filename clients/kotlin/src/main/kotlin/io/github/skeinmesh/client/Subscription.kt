package io.github.skeinmesh.client

import kotlinx.coroutines.Job
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.launch
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.put

/** The state machine behind a [SkeinChannel]. It joins, and passes each frame to the part that has the job. */
internal class Subscription(
    private val core: Core,
    val topic: String,
    private val params: JsonObject,
    storeCursor: Boolean,
    private val onRestore: (Outgoing) -> Unit,
    onLoad: (suspend () -> Unit)?,
) {
    val state = MutableStateFlow<ChannelState>(ChannelState.Waiting())
    val presence = Presence()
    val outbox = Outbox(core, this)
    val inbox: Inbox = Inbox(core.host.dispatcher, onProgress = { cursor.save() }, onRoom = { joinAgain() })
    private val cursor: Cursor = Cursor(core, topic, core.storage.takeIf { storeCursor }, inbox, onLoad)
    private val renewal = Renewal(core, this)
    private val backoff = Backoff()
    private var restored = false
    private var joinRef: String? = null
    private var timer: Job? = null // for the reply to the join, or for the pause before the next one
    private var retryTime: Job? = null
    private var latestPush: Frame? = null // Pushes without a key need not get a reply, so only this one is kept.

    val isJoined get() = state.value is ChannelState.Joined
    val isClosed get() = state.value is ChannelState.Closed

    fun frame(ref: String?, event: String, payload: JsonElement = emptyObject) = Frame(joinRef, ref, topic, event, payload)

    suspend fun start() {
        coroutineScope {
            launch { cursor.restore() }
            val messages = outbox.restore()
            if (messages.isNotEmpty()) core.host.notifyApp { messages.forEach(::announce) }
        }
        restored = true
        joinIfDue()
    }

    fun joinIfDue() {
        val connection = core.connection ?: return
        if (!restored || state.value !is ChannelState.Waiting || timer?.isActive == true || retryTime?.isActive == true) return
        val payload = buildJsonObject {
            renewal.tokenForJoin(connection)?.let { put("token", it) }
            params.forEach { (name, value) -> put(name, value) }
            put("_skein", cursor.forJoin())
        }
        joinRef = connection.nextRef()
        enter(ChannelState.Joining)
        connection.write(frame(joinRef, "phx_join", payload))
        timer = core.host.after(timeout) {
            sendLeave()
            reject(JoinException(topic, "timeout"))
        }
    }

    fun connectionEnded() {
        joinRef = null
        renewal.stop()
        enter(state.value as? ChannelState.Waiting ?: ChannelState.Waiting())
    }

    fun useNewToken() {
        if (state.value is ChannelState.Waiting) timer?.cancel()
        renewal.offer()
        joinIfDue()
    }

    fun receive(frame: Frame) {
        if (joinRef == null || (frame.joinRef != null && frame.joinRef != joinRef)) return
        when {
            frame.event == "phx_close" -> close(frame.payload["reason"].text)

            state.value is ChannelState.Waiting -> Unit

            frame.event == "phx_error" -> {
                pause()
                renewal.channelFailed(frame.payload["reason"].text)
            }

            isJoined -> receiveJoined(frame)

            frame.event == "phx_reply" && frame.ref == joinRef -> joinReplied(frame)
        }
    }

    fun push(event: String, payload: JsonObject) {
        val connection = core.connection?.takeIf { isJoined } ?: return
        latestPush = frame(connection.nextRef(), event, payload).also { connection.write(it) }
    }

    fun leave() {
        if (isClosed) return
        sendLeave()
        close(null)
    }

    /** Closes the channel with its client, and leaves its messages in the store. */
    fun abandon() {
        outbox.abandon()
        close(null)
    }

    // The message stays in the store, so an error that ended the app would do that at each start.
    private fun announce(message: Outgoing) {
        runCatching { onRestore(message) }.onFailure { core.host.report(RestoreException(topic, it)) }
    }

    private fun joinReplied(reply: Frame) {
        if (reply.status != "ok") {
            reject(JoinException(topic, reply.reason, reply.response))
            retryTime = core.host.after(retryTimeIn(reply.response)) {
                retryTime = null
                joinIfDue()
            }
            renewal.joinRejected(reply.reason)
            return
        }
        backoff.reset()
        presence.expectState()
        enter(ChannelState.Joined(JsonObject((reply.response as? JsonObject).orEmpty() - "_skein")))
        cursor.joined(reply.response["_skein"])
    }

    private fun receiveJoined(frame: Frame) {
        when {
            frame.event == "phx_reply" -> {
                renewal.replied(frame)
                outbox.replied(frame)
                val refused = latestPush?.takeIf { it.ref == frame.ref && frame.status != "ok" }
                if (refused != null) core.host.report(SendException(refused.event, frame.reason, frame.response))
            }

            frame.event == "skein:token_expired" -> renewal.tokenExpired()

            Position.parse(frame.ref) == null && presence.consumes(frame) -> Unit

            !cursor.accept(frame) -> pause()
        }
    }

    private fun joinAgain() {
        if (!isJoined) return
        enter(ChannelState.Waiting())
        joinIfDue()
    }

    private fun reject(error: JoinException) {
        pause(error)
        core.host.report(error)
    }

    private fun pause(rejection: JoinException? = null) {
        enter(ChannelState.Waiting(rejection))
        timer = core.host.after(backoff.next()) {
            timer = null
            joinIfDue()
        }
    }

    /** The edge responds with `phx_close`, which must not close the channel, so the join is forgotten. */
    private fun sendLeave() {
        val connection = core.connection
        if (connection != null && joinRef != null) connection.write(frame(connection.nextRef(), "phx_leave"))
        joinRef = null
    }

    private fun close(reason: String?) {
        core.remove(this)
        retryTime?.cancel()
        renewal.stop()
        cursor.close()
        inbox.close()
        enter(ChannelState.Closed(reason))
        outbox.close()
    }

    private fun enter(next: ChannelState) {
        timer?.cancel()
        state.value = next
        outbox.endJoin()
        core.flush()
    }
}
