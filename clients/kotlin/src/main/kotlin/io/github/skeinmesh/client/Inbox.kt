package io.github.skeinmesh.client

import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.Job
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.channels.Channel
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.FlowCollector
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.flow.flowOf
import kotlinx.coroutines.flow.onCompletion
import kotlinx.coroutines.isActive
import kotlinx.coroutines.sync.Mutex
import kotlinx.coroutines.sync.withLock
import kotlinx.coroutines.withContext

private const val MAX_WAITING = 10_000
private const val MAX_UNCOLLECTED = 1000 // An app that only sends never collects.
private const val MAX_WAITING_SIZE = 4 shl 20

/**
 * The messages that the app has not handled yet.
 *
 * A full inbox cannot stop reading, because the other channels share the connection. It refuses all further messages instead, and
 * calls [onRoom] when it is empty again, with the position before the first refused message.
 *
 * Once [isStopped], which any thread may call, the collector only finishes the message that it has.
 */
internal class Inbox(
    private val core: Core,
    private val topic: String,
    private val isStopped: () -> Boolean,
    private val onProgress: () -> Unit,
    private val onRoom: (position: String?) -> Unit,
) {
    private class Item(val message: Message, val size: Int, val after: String?) {
        /** The app has handled it, or must not receive it any more. */
        @Volatile var isDone = false
    }

    private val host = core.host
    private val items = ArrayDeque<Item>()
    private val changed = Channel<Unit>(Channel.CONFLATED)
    private var firstRefused: Item? = null
    private var size = 0
    private var closed = false

    private val turn = Mutex() // A collector that was cancelled may still be in its last message.

    @Volatile private var collecting: Job? = null

    var hasHadCollector = false
        private set

    /** This follows the end of the current collector, whose flow waits for it. */
    var afterCollector: (suspend () -> Unit)? = null

    private var hasCollector = false // Unlike collecting, it changes only on the dispatcher of the client.

    /** A collector has a message, or is about to get one. */
    val isBusy get() = hasCollector && items.any { !it.isDone }

    /** While this is set, the collector receives nothing. */
    var isHeld = false
        set(value) {
            field = value
            wake()
        }

    /** [after] is the position before the message. */
    fun offer(frame: Frame, after: String?) {
        if (firstRefused != null) return
        val item = Item(Message(frame.event, frame.payload, frame.bytes), frame.size, after)
        val limit = if (collecting == null) MAX_UNCOLLECTED else MAX_WAITING
        if (items.size >= limit || size >= MAX_WAITING_SIZE) {
            firstRefused = item
            return
        }
        items += item
        size += item.size
        wake()
    }

    /** Returns the position up to which the app has handled all messages, if [latest] is that of the last one that has arrived. */
    fun handledUpTo(latest: String?): String? {
        val oldest = items.find { !it.isDone } ?: firstRefused ?: return latest
        return oldest.after
    }

    /** Returns what [handledUpTo] will be after the close, if the collector succeeds. */
    fun expectedUpTo(latest: String?): String? {
        if (!isBusy) return handledUpTo(latest)
        val withheld = items.filterNot { it.isDone }.getOrNull(1)?.takeIf { isStopped() } ?: firstRefused ?: return latest
        return withheld.after
    }

    fun wake() {
        changed.trySend(Unit)
    }

    fun clear() {
        items.firstOrNull()?.isDone = true // It may be on its way to the thread of the collector.
        firstRefused = null
        items.clear()
        size = 0
    }

    fun close() {
        closed = true
        wake()
    }

    val messages: Flow<Message> = flow {
        check(collecting?.isActive != true) { "the messages of a channel have one collector at a time; use shareIn for more" }
        turn.withLock {
            collecting = currentCoroutineContext()[Job]
            try {
                while (true) deliver(withContext(host.dispatcher) { next() } ?: break)
            } finally {
                collecting = null
                withContext(NonCancellable + host.dispatcher) { collectorEnded() }
            }
        }
    }

    private suspend fun collectorEnded() {
        val action = afterCollector
        hasCollector = false
        afterCollector = null
        action?.invoke()
    }

    private suspend fun FlowCollector<Message>.deliver(item: Item) {
        if (item.isDone || isStopped()) return
        val alarm = host.after(timeout) { host.report(SlowCollectorException(topic)) }
        try {
            emit(item.message)
            item.isDone = true
        } catch (end: CancellationException) {
            item.isDone = currentCoroutineContext().isActive && end.meansEnough()
            throw end
        } finally {
            alarm.cancel()
        }
    }

    // Operators such as `first` throw when they have enough, but so does a timeout in the collector. Only the class tells them apart.
    // It is not public, and R8 renames it, so this compares with a sample.
    private suspend fun CancellationException.meansEnough(): Boolean {
        var sample: Throwable? = null
        flowOf(Unit).onCompletion { sample = it }.first()
        return sample?.javaClass == javaClass
    }

    private suspend fun next(): Item? {
        hasCollector = true
        if (isStopped()) return null
        if (!hasHadCollector) {
            hasHadCollector = true
            onProgress()
        }
        if (items.firstOrNull()?.isDone == true) {
            size -= items.removeAt(0).size
            onProgress()
        }
        val refused = firstRefused
        if (items.isEmpty() && refused != null) {
            firstRefused = null
            onRoom(refused.after)
        }
        // Until the user of a new login is known, the messages may be those of another one.
        while ((items.isEmpty() || isHeld || !core.users.mayDeliver) && !closed) changed.receive()
        return items.firstOrNull()
    }
}
