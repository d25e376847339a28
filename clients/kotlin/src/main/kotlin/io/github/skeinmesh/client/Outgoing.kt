package io.github.skeinmesh.client

import kotlinx.coroutines.CompletableDeferred
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.json.jsonObject
import java.util.UUID
import java.util.concurrent.atomic.AtomicInteger

private const val MAX_KEY_BYTES = 128
private const val REF_BYTES = 64 // are enough for both refs of a frame, without the key

/**
 * A message that the client sends until it has a final reply.
 *
 * @property event its name.
 * @property payload its JSON.
 * @property key identifies it across its repetitions.
 */
public class Outgoing internal constructor(topic: String, public val event: String, payload: JsonObject, public val key: String) {
    public val payload: JsonObject = checkedCopy(event, payload)

    init {
        require(key.utf8Size() in 1..MAX_KEY_BYTES) { "the key must have 1 to $MAX_KEY_BYTES bytes, but has ${key.utf8Size()}" }
        requireAcceptable(JsonPrimitive(key), "the key")
    }

    internal val size = Frame(null, key, topic, event, payload).encode().utf8Size() + REF_BYTES
    internal val result = CompletableDeferred<JsonElement>()
    internal var isHidden = false // It comes from the store, and the app has not seen it.
    private val waiters = AtomicInteger()
    private val safe = CompletableDeferred<Unit>()
    internal val awaitsStore get() = !safe.isCompleted

    init {
        result.invokeOnCompletion(::settleStored)
    }

    /**
     * Returns when the end of the app can no longer lose the message: the store has it, or the reply is `ok`.
     *
     * @throws StoreException if the store has failed. An open client still sends the message.
     * @throws SendException if the message has failed for good before it was stored.
     */
    public suspend fun stored(): Unit = safe.await()

    /**
     * Returns the response of the reply. A failure that no coroutine waits for also goes to `onError` of the client.
     *
     * @throws SendException if the message has failed for good, or was withdrawn.
     */
    public suspend fun await(): JsonElement = await {}

    /** Withdraws the message, which then fails with `cancelled`. If it is already on its way, it may still arrive. */
    public fun cancel() {
        result.completeExceptionally(SendException(event, SendException.CANCELLED))
    }

    internal fun fail(host: Host, reason: String, response: JsonElement? = null) {
        val error = SendException(event, reason, response)
        val isAwaited = waiters.get() > 0
        if (!result.completeExceptionally(error) || isAwaited) return
        // The next user learns nothing about the message.
        host.report(if (reason == SendException.USER_CHANGED && isHidden) SendException("", reason) else error)
    }

    /** Ends the wait of [stored]. Only the first call counts. */
    internal fun settleStored(error: Throwable?) {
        if (error == null) safe.complete(Unit) else safe.completeExceptionally(error)
    }

    /** Counts the caller as a waiter before [start] can let the message fail. */
    internal suspend fun await(start: (Outgoing) -> Unit): JsonElement {
        waiters.incrementAndGet()
        try {
            start(this)
            return result.await()
        } finally {
            waiters.decrementAndGet()
        }
    }
}

/** A JsonObject only wraps the map of its creator, who may change it before the message goes out. */
internal fun checkedCopy(event: String, payload: JsonObject): JsonObject {
    require(event.isNotEmpty() && !event.startsWith("phx_")) { "the event \"$event\" must be a name that does not begin with phx_" }
    requireAcceptable(JsonPrimitive(event), "the event")
    requireAcceptable(payload, "the payload")
    return Json.parseToJsonElement(payload.toString()).jsonObject
}

internal fun randomKey(): String = UUID.randomUUID().toString()
