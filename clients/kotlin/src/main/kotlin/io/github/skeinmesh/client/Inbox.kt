package io.github.skeinmesh.client

import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.CoroutineDispatcher
import kotlinx.coroutines.Job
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

private const val MAX_WAITING = 1000
private const val MAX_WAITING_SIZE = 4 shl 20

/**
 * The messages that the app has not handled yet.
 *
 * A full inbox cannot stop reading, because the other channels share the connection. It refuses all further messages instead, and
 * calls [onRoom] when it is empty again, so that a new join fetches them.
 */
internal class Inbox(private val dispatcher: CoroutineDispatcher, private val onProgress: () -> Unit, private val onRoom: () -> Unit) {
    private class Item(val message: Message, val size: Int, val after: String?) {
        @Volatile var isHandled = false
    }

    private val items = ArrayDeque<Item>()
    private val changed = Channel<Unit>(Channel.CONFLATED)
    private var size = 0
    private var closed = false

    private val turn = Mutex() // A collector that was cancelled may still be in its last message.

    @Volatile private var collecting: Job? = null

    var overflowed = false
        private set

    /** [after] is the position before the message. Returns false if there is no room. */
    fun offer(frame: Frame, after: String?): Boolean {
        overflowed = items.size >= MAX_WAITING || size >= MAX_WAITING_SIZE
        if (overflowed) return false
        items += Item(Message(frame.event, frame.payload, frame.bytes), frame.size, after)
        size += frame.size
        changed.trySend(Unit)
        return true
    }

    /** Returns the position up to which the app has handled all messages, if [latest] is that of the last one that has arrived. */
    fun handledUpTo(latest: String?): String? = if (items.isEmpty()) latest else items.first().after

    fun joined() {
        overflowed = false
    }

    fun clear() {
        items.clear()
        size = 0
    }

    fun close() {
        closed = true
        changed.trySend(Unit)
    }

    val messages: Flow<Message> = flow {
        check(collecting?.isActive != true) { "the messages of a channel have one collector at a time; use shareIn for more" }
        turn.withLock {
            collecting = currentCoroutineContext()[Job]
            try {
                while (true) deliver(withContext(dispatcher) { next() } ?: break)
            } finally {
                collecting = null
            }
        }
    }

    private suspend fun FlowCollector<Message>.deliver(item: Item) {
        try {
            emit(item.message)
            item.isHandled = true
        } catch (end: CancellationException) {
            item.isHandled = currentCoroutineContext().isActive && end.meansEnough()
            throw end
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
        if (items.firstOrNull()?.isHandled == true) {
            size -= items.removeAt(0).size
            onProgress()
        }
        while (items.isEmpty() && !closed) {
            if (overflowed) onRoom()
            changed.receive()
        }
        return items.firstOrNull()
    }
}
