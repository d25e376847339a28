package io.github.skeinmesh.client

import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.StateFlow
import kotlinx.coroutines.flow.asStateFlow
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonObject

/**
 * A message of a topic.
 *
 * @property event its name.
 * @property payload its JSON, or [JsonNull] for a binary message.
 * @property bytes the content of a binary message.
 */
public class Message(public val event: String, public val payload: JsonElement, public val bytes: ByteArray? = null) {
    override fun toString(): String = "Message(event=$event, payload=$payload)"
}

/** The state of a [SkeinChannel]. */
public sealed interface ChannelState {
    /** The channel waits for a connection, or pauses. [rejection] is set if the server has rejected the latest join. */
    public data class Waiting(val rejection: JoinException? = null) : ChannelState

    /** The channel waits for the reply to its join. */
    public data object Joining : ChannelState

    /** The channel receives and sends. [response] is that of the join handler. */
    public data class Joined(val response: JsonObject) : ChannelState

    /** The channel has ended for good. [reason] is set if your backend has closed it with one. */
    public data class Closed(val reason: String? = null) : ChannelState
}

/** Your hold on one topic, from [SkeinClient.join]. You can use it on any thread. */
public class SkeinChannel internal constructor(private val core: Core, private val screen: Screen) {
    /** The topic of the channel. */
    public val topic: String = screen.topic

    /** The state of the channel. */
    public val state: StateFlow<ChannelState> = screen.state.asStateFlow()

    /**
     * Whether the app has the state of the topic. It is false until `onLoad` has succeeded, and again from a gap until the next success.
     *
     * A join that needs no load sets it too, as at a stored cursor. An outage does not clear it, so also show [state].
     */
    public val loaded: StateFlow<Boolean> = screen.loaded.asStateFlow()

    /** Why the latest call of `onLoad` has failed or timed out, until one succeeds. */
    public val loadError: StateFlow<LoadException?> = screen.loadError.asStateFlow()

    /**
     * The messages of the topic, once and in order. If the server closes the channel, the flow completes after its last message.
     *
     * It has one collector at a time, and throws [IllegalStateException] for a second one. Messages wait for a collector that is slow or
     * absent. Above 4 MiB or 10,000 messages (1,000 without a collector), the channel fetches the rest from the history later,
     * or has a gap. The `onLoad` of a gap replaces the messages that still wait.
     *
     * A message is handled when the collector returns from it, and only then does the stored cursor pass it. If the collector throws or is
     * cancelled before that, the next one receives the message again. So save messages in the collector, with no buffer before it.
     * That also holds if the collector calls [leave] or closes the client, after which it receives no further message.
     */
    public val messages: Flow<Message> = screen.inbox.messages

    /** The presence list, with one object of metadata for each connection of a user. It keeps its value while the client is offline. */
    public val presence: StateFlow<Map<String, List<JsonObject>>> = screen.presence.asStateFlow()

    /**
     * Sends a message, and returns the response of its reply. It waits through outages for as long as they last.
     *
     * Cancelling the caller only ends the wait, so a message does not end with its screen. [enqueue] lets you withdraw one.
     *
     * @param key identifies the message across its repetitions, in 1 to 128 bytes.
     * @throws SendException if the message has failed for good.
     * @throws IllegalArgumentException if no server would accept the event, the key or the JSON.
     */
    public suspend fun send(event: String, payload: JsonObject, key: String = randomKey()): JsonElement =
        Outgoing(topic, event, payload, key).await(::add)

    /** Does the same as [send], but returns at once. Messages go out in the order of the calls. */
    public fun enqueue(event: String, payload: JsonObject, key: String = randomKey()): Outgoing =
        Outgoing(topic, event, payload, key).also(::add)

    /**
     * Sends a message at most once, and only if the channel is joined. Use it for values that the next one replaces, such as positions.
     *
     * @return false if the channel is not joined. A message can be lost after true, too.
     * @throws IllegalArgumentException if no server would accept the event or the JSON.
     */
    public fun push(event: String, payload: JsonObject): Boolean {
        val copy = checkedCopy(event, payload)
        if (screen.hasLeft || state.value !is ChannelState.Joined) return false
        core.host.post { screen.channel?.push(event, copy) }
        return true
    }

    /**
     * Closes this channel. The client still sends the unsent messages, and leaves the topic when it has neither those nor an open channel.
     *
     * @param discard fails all unsent messages of the topic with `channel closed`, and removes them from the store.
     */
    public fun leave(discard: Boolean = false) {
        screen.hasLeft = true
        core.host.post { screen.channel?.leave(screen, discard) }
    }

    private fun add(message: Outgoing) = core.host.post {
        screen.channel?.outbox?.add(message) ?: message.fail(core.host, SendException.CHANNEL_CLOSED)
    }
}
