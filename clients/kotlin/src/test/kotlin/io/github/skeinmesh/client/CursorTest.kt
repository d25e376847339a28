package io.github.skeinmesh.client

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.launch
import org.junit.Test
import kotlin.test.assertEquals
import kotlin.test.assertFalse
import kotlin.test.assertIs
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.seconds

class CursorTest {
    private val store = MemoryStore()
    private val gate = CompletableDeferred<Unit>()
    private val handled = mutableListOf<Int>()
    private val storedCursor get() = store.values["skein:cursor:room"]?.let(::json)["cursor"].text
    private val Scene.since get() = join.payload["_skein"]["since"].text

    /** The first of two waiting messages reaches a collector that calls [end], and then waits for the gate. */
    private fun Scene.endInCollector(end: suspend (SkeinChannel) -> Unit) {
        val room = room {}
        (1..2).forEach(::broadcast)
        val collector = suspend {
            room.messages.collect {
                handled += it.number
                end(room)
                gate.await()
            }
        }
        step { scope.launch { runCatching { collector() } } }
    }

    private fun Scene.reopen() = step { client.join("room", storeCursor = true) }

    @Test
    fun `by default a channel loads, and neither reads nor changes a stored cursor`() {
        scene(store) {
            val room = room {}
            step { room.leave() }
        }
        val before = store.values.toMap()
        scene(store) {
            var loads = 0
            val room = client.join("room") { loads++ }
            connect()
            assertEquals(null, since)
            accept("s:h:3")
            collect(room)
            broadcast(4)
            step { room.leave() }
            assertEquals(1, loads)
        }
        assertEquals("s:h:0", storedCursor)
        assertEquals(before, store.values)
    }

    @Test
    fun `the cursor passes a message whose collector leaves, once that has returned`() = scene(store) {
        endInCollector { it.leave() }
        assertEquals("s:h:0", storedCursor)
        reopen()
        step { gate.complete(Unit) }
        assertEquals(listOf(1), handled)
        assertEquals(listOf("s:h:1", "s:h:1"), listOf(storedCursor, since))
    }

    @Test
    fun `a collector can wait for the close, and the next client continues behind its message`() {
        val first = Scene(store).apply { endInCollector { client.closeAndJoin() } }
        scene(store) {
            reopen()
            connect()
            first.step { gate.complete(Unit) }
            time.pass()
            assertEquals(listOf(1), handled)
            assertEquals(listOf("s:h:1", "s:h:1"), listOf(storedCursor, since))
        }
    }

    @Test
    fun `the message comes again if its collector fails after leaving`() = scene(store) {
        endInCollector { it.leave() }
        reopen()
        step { gate.completeExceptionally(IllegalStateException()) }
        assertEquals(listOf("s:h:0", "s:h:0"), listOf(storedCursor, since))
    }

    @Test
    fun `the message comes again if its screen cancels the collector and leaves`() = scene(store) {
        val room = room {}
        val collector = step { scope.launch { room.messages.collect { awaitCancellation() } } }
        broadcast(1)
        room.leave()
        collector.cancel()
        reopen()
        assertEquals(listOf("s:h:0", "s:h:0"), listOf(storedCursor, since))
    }

    @Test
    fun `a channel that only sends keeps the cursor of the collector that has left`() = scene(store) {
        endInCollector { it.apply { enqueue("message", emptyObject) }.leave() }
        step { gate.complete(Unit) }
        closeWith(1012)
        open()
        accept("s:h:2")
        assertEquals("s:h:1", storedCursor)
    }

    private fun Scene.overtake() {
        endInCollector { it.leave() }
        collect(reopen())
        time.pass(10.seconds)
        assertEquals("s:h:1", since)
        accept("s:h:1")
        broadcast(2)
        assertEquals("s:h:0", storedCursor)
    }

    @Test
    fun `a screen overtakes a slow collector, and stores its cursor after that has returned`() = scene(store) {
        overtake()
        step { gate.complete(Unit) }
        assertEquals("s:h:2", storedCursor)
    }

    @Test
    fun `the stored cursor never passes the message of an overtaken collector that fails`() = scene(store) {
        overtake()
        step { gate.completeExceptionally(IllegalStateException()) }
        broadcast(3)
        assertEquals("s:h:0", storedCursor)
    }

    @Test
    fun `the cursor passes what a collector handles after the server has closed the channel`() = scene(store) {
        endInCollector {}
        receive(Frame(join.joinRef, null, "room", "phx_close"))
        step { gate.complete(Unit) }
        assertEquals(listOf(1, 2), handled)
        assertEquals("s:h:2", storedCursor)
    }

    private fun Scene.closeError(): Throwable? {
        var error: Throwable? = AssertionError("the close has not ended")
        step { scope.launch { error = runCatching { client.closeAndJoin() }.exceptionOrNull() } }
        return error
    }

    @Test
    fun `the close fails if the store has kept a discarded message`() {
        for (isBroken in listOf(false, true)) {
            scene(store) {
                val room = step { client.join("room").apply { enqueue("message", emptyObject) } }
                store.isBroken = isBroken
                step { room.leave(discard = true) }
                assertEquals(isBroken, closeError() != null)
            }
        }
    }

    @Test
    fun `a message fails with client closed only if the store has it`() = scene(store, expectedUser = "ada") {
        val room = step { client.join("room") }
        val kept = step { room.enqueue("message", emptyObject, key = "kept") }
        store.isBroken = true
        val lost = room.enqueue("message", emptyObject, key = "lost")
        assertIs<StoreException>(closeError())
        assertEquals(SendException.CLIENT_CLOSED, failureOf(kept))
        assertEquals(SendException.CHANNEL_CLOSED, failureOf(lost))
        assertTrue(store.has("kept"))
        assertFalse(store.has("lost"))
    }
}
