package io.github.skeinmesh.client

import kotlinx.coroutines.Job
import kotlinx.coroutines.launch
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.put

/** The channel of one topic. It stays joined while it has screens or unsent messages, and passes each frame to the right part. */
internal class Subscription(private val core: Core, val topic: String) {
    val outbox = Outbox(core, this)
    private val screens = mutableListOf<Screen>()
    private val presence = Presence { list -> screens.forEach { it.presence.value = list } }
    private var state: ChannelState = ChannelState.Waiting()
    var params = emptyObject
        private set
    private lateinit var cursor: Cursor // Each first screen brings a new one.
    private val renewal = Renewal(core, this)
    private val backoff = Backoff()
    private val patience = Patience()
    private var hasReply = false // to a join on this connection
    private var restored = false
    private var joinRef: String? = null
    private var joinedAs: String? = null // the user whom the edge has named for this channel only
    private var timer: Job? = null // for the reply to the join, or for the pause before the next one
    private var retryTime: Job? = null
    private var latestPush: Frame? = null // Pushes without a key need not get a reply, so only this one is kept.

    val isJoined get() = state is ChannelState.Joined
    val isBehind get() = !hasReply || (isJoined && outbox.hasBacklog)

    fun frame(ref: String?, event: String, payload: JsonElement = emptyObject) = Frame(joinRef, ref, topic, event, payload)

    suspend fun start() {
        val stored = outbox.restore()
        screens.forEach { it.announce(stored) }
        restored = true
        closeIfUnused()
        joinIfDue()
    }

    fun open(screen: Screen) {
        if (screens.isEmpty()) begin(screen.params, screen)
        if (screen.params.isNotEmpty() && screen.params != params) core.host.report(JoinException(topic, "joined with other params"))
        screens += screen
        screen.channel = this
        screen.presence.value = presence.list
        screen.state.value = state
        screen.announce(outbox.entries.toList())
        if (isJoined) screen.joined(isGap = false, hasPosition = true)
    }

    fun leave(screen: Screen, discard: Boolean) {
        cursor.save()
        val isLastToStore = screens.singleOrNull { it.storeCursor } === screen
        if (isLastToStore) cursor.handOver()
        screens -= screen
        screen.close(null)
        cursor.save() // The remaining screens may be further.
        if (discard) outbox.discard()
        closeIfUnused()
        core.flush()
    }

    fun closeIfUnused() {
        if (!restored || screens.isNotEmpty() || outbox.entries.isNotEmpty() || state is ChannelState.Closed) return
        sendLeave()
        close(null)
    }

    fun userKnown(change: UserChange) {
        if (change != UserChange.None) {
            cursor.forgetUser(change)
            joinedAs = null
            presence.list = emptyMap()
            enter(ChannelState.Waiting())
        }
        outbox.checkUsers()
        screens.forEach { it.userKnown(change) }
    }

    fun announce() = screens.forEach { it.announce() }

    fun saveCursor() = cursor.save()

    /** Fetches the messages behind [position] again. Returns false if other screens are open, because a new join could cost them a gap. */
    fun rewind(position: String): Boolean {
        if (screens.size > 1) return false
        cursor.rewind(position)
        if (state !is ChannelState.Waiting) enter(ChannelState.Waiting())
        joinIfDue()
        return true
    }

    fun joinIfDue() {
        val connection = core.connection ?: return
        if (!restored || !cursor.isRestored) return
        if (state !is ChannelState.Waiting || timer?.isActive == true || retryTime?.isActive == true) return
        val payload = buildJsonObject {
            renewal.tokenForJoin(connection)?.let { put("token", it) }
            params.forEach { (name, value) -> put(name, value) }
            put("_skein", cursor.forJoin())
        }
        joinRef = connection.nextRef()
        enter(ChannelState.Joining)
        connection.write(frame(joinRef, "phx_join", payload))
        timer = core.host.after(patience.limit) {
            patience.timedOut()
            sendLeave()
            reject(JoinException(topic, "timeout"))
        }
    }

    fun connectionEnded() {
        hasReply = false
        joinRef = null
        renewal.stop()
        enter(state as? ChannelState.Waiting ?: ChannelState.Waiting())
    }

    fun useNewToken() {
        if (state is ChannelState.Waiting) timer?.cancel()
        renewal.offer()
        joinIfDue()
    }

    fun receive(frame: Frame) {
        if (joinRef == null || (frame.joinRef != null && frame.joinRef != joinRef)) return
        when {
            frame.event == "phx_close" -> close(frame.payload["reason"].text)

            state is ChannelState.Waiting -> Unit

            frame.event == "phx_error" -> {
                val reason = frame.payload["reason"].text
                outbox.joinFailed(reason ?: "channel failed")
                pause()
                renewal.channelFailed(reason)
            }

            frame.event == USER_EVENT && frame.isAboutUser -> {
                val before = joinedAs
                joinedAs = frame.payload["user"].text
                if (before != null && before != joinedAs) core.channelUserChanged()
            }

            isJoined -> receiveJoined(frame)

            frame.event == "phx_reply" && frame.ref == joinRef -> joinReplied(frame)
        }
    }

    fun push(event: String, payload: JsonObject) {
        val connection = core.connection?.takeIf { isJoined } ?: return
        latestPush = frame(connection.nextRef(), event, payload).also { connection.write(it) }
    }

    /** Closes the channel with its client, and leaves its messages in the store. */
    fun abandon() {
        outbox.abandon()
        close(null)
    }

    /** Joins anew for the [first] screen, or without one only to send stored messages. */
    fun begin(params: JsonObject, first: Screen?) {
        val fresh = Cursor(core, topic, first, screens)
        cursor = fresh
        this.params = params
        enter(ChannelState.Waiting())
        core.host.scope.launch {
            fresh.restore()
            joinIfDue()
        }
    }

    private fun joinReplied(reply: Frame) {
        hasReply = true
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
        patience.succeeded()
        outbox.joined()
        presence.expectState()
        cursor.joined(reply.response["_skein"]) // An app that sees the new state must see a gap too.
        enter(ChannelState.Joined(JsonObject((reply.response as? JsonObject).orEmpty() - "_skein")))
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
        cursor.save()
        cursor.handOver()
        screens.forEach { it.close(reason) }
        screens.clear()
        enter(ChannelState.Closed(reason))
        outbox.close()
    }

    private fun enter(next: ChannelState) {
        timer?.cancel()
        state = next
        screens.forEach { it.state.value = next }
        outbox.endJoin()
        core.flush()
    }
}
