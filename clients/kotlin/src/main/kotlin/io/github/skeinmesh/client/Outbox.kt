package io.github.skeinmesh.client

import kotlinx.coroutines.Job
import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.jsonArray
import kotlinx.serialization.json.jsonObject
import kotlinx.serialization.json.put
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

private const val MAX_QUEUED = 5000
private const val MAX_QUEUED_SIZE = 16 shl 20
private const val MAX_IN_FLIGHT = 32
private const val MAX_IN_FLIGHT_SIZE = 64 shl 10

internal val temporaryReasons = setOf("unavailable", "overloaded", "timeout", "earlier push failed", "unmatched topic", TOKEN_EXPIRED)

/**
 * The messages of a channel that have no final reply. They go out in rounds: a round begins with the oldest message, and ends with a
 * temporary error or with its join. There is no timeout, because the edge replies to each push, and a copy would only wait behind it.
 */
internal class Outbox(private val core: Core, private val channel: Subscription) {
    private class Entry(val message: Outgoing, var login: Login) {
        var ref: String? = null // of its latest push
        var isSuspect = false // It may be too large for the edge.
    }

    private val key = "skein:unsent:${channel.topic}"
    private val queue = LinkedHashSet<Entry>()
    private val round = HashSet<Entry>() // the beginning of the queue, which is in transit
    private val pushes = HashMap<String?, Entry>() // of all rounds of this join, until their replies
    private val backoff = Backoff(100.milliseconds, 5.seconds)
    private var size = 0
    private var probing = false // After a temporary error, one message finds out whether the next attempt succeeds.
    private var pause: Job? = null
    private var storage: Storage? = null // while the queue is the truth about the entry of the store
    private var readError: Throwable? = null

    private val canSend get() = channel.isJoined && pause == null
    val hasSuspectNext get() = canSend && queue.firstOrNull()?.isSuspect == true
    val isIdle get() = round.isEmpty()

    /** Puts the messages of an earlier run at the front of the queue, and returns them. */
    suspend fun restore(): List<Outgoing> {
        val source = core.storage ?: return emptyList()
        val stored = source.read(key, missing = JsonArray(emptyList())) { it.jsonArray }.getOrElse { error ->
            readError = error
            queue.forEach { it.message.settleStored(error) }
            return emptyList()
        }
        source.awaitLastUser()
        val entries = stored.mapNotNull { source.guarded(key) { decode(it) } }
        if (channel.isClosed) return emptyList()
        val later = queue.toList()
        queue.clear()
        entries.forEach(::append)
        queue += later
        storage = source
        checkUsers()
        return entries.map { it.message }
    }

    fun add(message: Outgoing) {
        when {
            channel.isClosed -> fail(message, SendException.CHANNEL_CLOSED)

            queue.size >= MAX_QUEUED || size + message.size > MAX_QUEUED_SIZE -> fail(message, SendException.QUEUE_FULL)

            else -> {
                append(Entry(message, core.login))
                readError?.let(message::settleStored)
                save()
                core.flush()
            }
        }
    }

    fun flush() {
        if (!canSend) return
        var inFlight = 0
        for (entry in queue) {
            inFlight += entry.message.size
            if (entry in round || entry.message.result.isCompleted) continue
            if (entry.isSuspect || (round.isNotEmpty() && isFull(inFlight))) return
            push(entry)
        }
    }

    fun sendSuspect() = push(queue.first())

    fun replied(reply: Frame) {
        val entry = pushes.remove(reply.ref)?.takeIf { it in queue } ?: return
        entry.isSuspect = false
        if (reply.status != "error" || reply.reason !in temporaryReasons) {
            probing = false
            backoff.reset()
            remove(entry)
            if (reply.status == "ok") entry.message.result.complete(reply.response) else fail(entry.message, reply.reason, reply.response)
        } else if (entry in round && entry.ref == reply.ref) {
            round.clear()
            probing = true
            pause = core.host.after(maxOf(backoff.next(), retryTimeIn(reply.response))) {
                pause = null
                core.flush()
            }
        }
        core.flush()
    }

    /** A pause continues, because the backend is still busy. */
    fun endJoin() {
        round.clear()
        pushes.clear()
    }

    /** Fails the messages of other users, as soon as the current one is known. */
    fun checkUsers() {
        if (queue.isNotEmpty()) save()
        val user = core.login.user ?: return
        for (entry in queue.toList()) {
            if (entry.login.user == user) entry.login = core.login else giveUp(entry, SendException.USER_CHANGED)
        }
    }

    /** Ends the messages for this client. Those in the store are not lost, so only a caller that waits needs to know. */
    fun abandon() {
        if (storage == null) return
        val entries = queue.toList()
        if (entries.isNotEmpty()) save { entries }
        storage = null
        for (entry in queue) entry.message.result.completeExceptionally(SendException(entry.message.event, SendException.CLIENT_CLOSED))
    }

    fun close() {
        pause?.cancel()
        queue.toList().forEach { giveUp(it, SendException.CHANNEL_CLOSED) }
    }

    private fun isFull(inFlight: Int) = probing || round.size >= MAX_IN_FLIGHT || inFlight > MAX_IN_FLIGHT_SIZE

    private fun push(entry: Entry) {
        val connection = core.connection ?: return
        val message = entry.message
        entry.ref = "${connection.nextRef()}${if (round.isEmpty()) "" else ";next"};key=${message.key}"
        round += entry
        pushes[entry.ref] = entry
        connection.write(channel.frame(entry.ref, message.event, message.payload), onRefused = {
            if (entry.isSuspect) giveUp(entry, SendException.MESSAGE_TOO_LARGE) else entry.isSuspect = true
        })
    }

    private fun append(entry: Entry) {
        queue += entry
        size += entry.message.size
        // Only Outgoing.cancel completes a message that is still in the queue.
        entry.message.result.invokeOnCompletion { error ->
            if (error != null) core.host.post { if (remove(entry)) core.flush() }
        }
    }

    private fun remove(entry: Entry): Boolean {
        if (!queue.remove(entry)) return false
        round -= entry
        size -= entry.message.size
        save()
        return true
    }

    private fun giveUp(entry: Entry, reason: String) {
        if (remove(entry)) fail(entry.message, reason)
    }

    private fun fail(message: Outgoing, reason: String, response: JsonElement? = null) {
        val error = SendException(message.event, reason, response)
        val isAwaited = message.waiters.get() > 0
        if (message.result.completeExceptionally(error) && !isAwaited) core.host.report(error)
    }

    private fun save(snapshot: () -> List<Entry> = { queue.toList() }) {
        val entries by lazy(snapshot)
        storage?.write(key, onEnd = { error -> entries.forEach { it.message.settleStored(error) } }) { encode(entries) }
    }

    private fun encode(entries: List<Entry>): JsonArray? = entries.map { entry ->
        buildJsonObject {
            put("user", entry.login.user ?: core.storage?.lastUser)
            put("key", entry.message.key)
            put("event", entry.message.event)
            put("payload", entry.message.payload)
        }
    }.takeIf { it.isNotEmpty() }?.let(::JsonArray)

    private fun decode(stored: JsonElement): Entry {
        val payload = requireNotNull(stored["payload"]).jsonObject
        val message = Outgoing(channel.topic, stored["event"].text.orEmpty(), payload, stored["key"].text.orEmpty())
        message.settleStored(null)
        return Entry(message, stored["user"].text?.let(::Login) ?: core.login)
    }
}
