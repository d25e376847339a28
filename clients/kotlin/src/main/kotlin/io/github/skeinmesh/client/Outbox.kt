package io.github.skeinmesh.client

import kotlinx.coroutines.Job
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

private const val MAX_QUEUED = 5000
private const val MAX_QUEUED_SIZE = 16 shl 20
private const val MAX_IN_FLIGHT = 32
private const val MAX_IN_FLIGHT_SIZE = 64 shl 10
private const val FAILURES_TO_REPORT = 3
private const val EARLIER_FAILED = "earlier push failed"

internal val temporaryReasons = setOf("unavailable", "overloaded", "timeout", EARLIER_FAILED, "unmatched topic", TOKEN_EXPIRED)

/** A message in the queue of an [Outbox]. */
internal class Unsent(val message: Outgoing, var login: Login) {
    var ref: String? = null // of its latest push
    var isSuspect = false // It may be too large for the edge.
    var failures = 0
    var page = 0 // of the archive
}

/**
 * The messages of a channel that have no final reply. They go out in rounds: a round begins with the oldest message, and ends with a
 * temporary error or with its join. There is no timeout, because the edge replies to each push, and a copy would only wait behind it.
 */
internal class Outbox(private val core: Core, private val channel: Subscription) {
    private val queue = LinkedHashSet<Unsent>()
    private val round = HashSet<Unsent>() // the beginning of the queue, which is in transit
    private val backlog = HashSet<Unsent>() // the messages that have waited for the latest join
    private val pushes = HashMap<String?, Unsent>() // of all rounds of this join, until their replies
    private val backoff = Backoff(100.milliseconds, 5.seconds)
    private var size = 0
    private var probing = false // After a temporary error, one message finds out whether the next attempt succeeds.
    private var pause: Job? = null
    private var postponed: Unsent? = null // Its failure has begun the pause.
    private var archives = emptyList<Archive>() // while the queue is the truth about the store; new messages go to the last
    private var discardsStored = false
    private var isAbandoned = false // The client is closed, and its last writes decide about the messages.
    private var readError: Throwable? = null

    private val canSend get() = channel.isJoined && pause == null
    val hasSuspectNext get() = canSend && queue.firstOrNull()?.isSuspect == true
    val hasBacklog get() = backlog.isNotEmpty()
    val isIdle get() = round.isEmpty()

    /** The close of the client has given up a message, because the store lacks it. It is valid after [endAbandoned]. */
    var hasLostMessages = false
        private set
    val entries: Collection<Unsent> get() = queue

    /** Puts the messages of an earlier run at the front of the queue, and returns them. */
    suspend fun restore(): List<Unsent> {
        val storage = core.storage ?: return emptyList()
        val inherited = core.users.expected?.let { Archive(core, storage, channel, inherits = true) }
        val sources = listOfNotNull(inherited, Archive(core, storage, channel, inherits = false))
        val stored = attempt { sources.flatMap { it.read() } }.getOrElse { error ->
            readError = error
            queue.forEach { it.message.settleStored(error) }
            return emptyList()
        }
        val later = queue.toList()
        queue.clear()
        for (entry in stored) if (discardsStored) sources.forEach { it.remove(entry) } else append(entry)
        queue += later
        later.forEach(sources.last()::add)
        archives = sources
        checkUsers()
        return stored.filter { it in queue }
    }

    fun add(message: Outgoing) {
        if (queue.size >= MAX_QUEUED || size + message.size > MAX_QUEUED_SIZE) return message.fail(core.host, SendException.QUEUE_FULL)
        val entry = Unsent(message, core.users.current)
        append(entry)
        readError?.let(message::settleStored)
        archives.lastOrNull()?.add(entry)
        core.flush()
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
            val message = entry.message
            if (reply.status == "ok") message.result.complete(reply.response) else message.fail(core.host, reply.reason, reply.response)
        } else if (entry in round && entry.ref == reply.ref) {
            round.clear()
            probing = true
            postponed = entry
            pause = core.host.after(maxOf(backoff.next(), retryTimeIn(reply.response))) {
                endPause()
                core.flush()
            }
            if (reply.reason != EARLIER_FAILED) countFailure(entry, reply.reason)
        }
        core.flush()
    }

    /** Precedes the end of a join that has failed. The oldest message in transit may be the cause, and would then be again. */
    fun joinFailed(reason: String) {
        queue.firstOrNull()?.takeIf { it in round }?.let { countFailure(it, reason) }
    }

    fun joined() {
        backlog += queue
    }

    /** A pause continues, because the backend is still busy. */
    fun endJoin() {
        round.clear()
        pushes.clear()
    }

    /** Fails the messages of other users, as soon as the current one is known. */
    fun checkUsers() {
        archives.forEach { it.saveAll() }
        val users = core.users.takeUnless { it.hasEnded } ?: return
        for (entry in queue.toList()) {
            if (users.isSame(entry.login) == false) giveUp(entry, SendException.USER_CHANGED)
            if (users.current.isAdmitted) entry.login = users.current
        }
    }

    /** Leaves the messages to the store, if there is one. They get their results in [endAbandoned]. */
    fun abandon() {
        isAbandoned = archives.isNotEmpty()
        hasLostMessages = !isAbandoned && queue.isNotEmpty()
    }

    /** Follows the last writes. Messages in the store are not lost, so only a caller that waits needs to know of them. */
    fun endAbandoned() {
        val kept = queue.filter { entry -> archives.any { it.has(entry) } }
        if (kept.size < queue.size) hasLostMessages = true
        archives = emptyList()
        for (entry in kept) entry.message.result.completeExceptionally(SendException(entry.message.event, SendException.CLIENT_CLOSED))
        discard()
    }

    /** Fails all messages, and removes those too that the store has not returned yet. */
    fun discard() {
        discardsStored = true
        queue.toList().forEach { giveUp(it, SendException.CHANNEL_CLOSED) }
    }

    fun close() {
        if (!isAbandoned) discard()
        archives.forEach { it.close() }
    }

    private fun countFailure(entry: Unsent, reason: String) {
        if (++entry.failures != FAILURES_TO_REPORT || entry.message.result.isCompleted) return
        core.host.report(RetryException(channel.topic, reason, entry.message))
    }

    private fun endPause() {
        pause?.cancel()
        pause = null
        postponed = null
    }

    private fun isFull(inFlight: Int) = probing || round.size >= MAX_IN_FLIGHT || inFlight > MAX_IN_FLIGHT_SIZE

    private fun push(entry: Unsent) {
        val connection = core.connection ?: return
        val message = entry.message
        entry.ref = "${connection.nextRef()}${if (round.isEmpty()) "" else ";next"};key=${message.key}"
        round += entry
        pushes[entry.ref] = entry
        connection.write(channel.frame(entry.ref, message.event, message.payload), onRefused = {
            if (entry.isSuspect) giveUp(entry, SendException.MESSAGE_TOO_LARGE) else entry.isSuspect = true
        })
    }

    private fun append(entry: Unsent) {
        queue += entry
        size += entry.message.size
        // Only Outgoing.cancel completes a message that is still in the queue.
        entry.message.result.invokeOnCompletion { error ->
            if (error != null) core.host.post { if (remove(entry)) core.flush() }
        }
    }

    private fun remove(entry: Unsent): Boolean {
        if (!queue.remove(entry)) return false
        round -= entry
        backlog -= entry
        if (entry === postponed) endPause() // The next message has not earned it.
        size -= entry.message.size
        archives.forEach { it.remove(entry) }
        if (queue.isEmpty()) core.host.post(channel::closeIfUnused)
        return true
    }

    private fun giveUp(entry: Unsent, reason: String) {
        if (remove(entry)) entry.message.fail(core.host, reason)
    }
}
