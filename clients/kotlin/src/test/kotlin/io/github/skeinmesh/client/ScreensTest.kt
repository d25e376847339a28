package io.github.skeinmesh.client

import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.launchIn
import kotlinx.coroutines.flow.onEach
import kotlinx.coroutines.withContext
import org.junit.Test
import kotlin.test.assertEquals
import kotlin.test.assertFalse
import kotlin.test.assertIs
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.minutes
import kotlin.time.Duration.Companion.seconds

class ScreensTest {
    private val store = MemoryStore()

    @Test
    fun `two screens share a join, each loads once, and the last one leaves`() = scene(store) {
        val loads = mutableListOf<String>()
        val list = room { loads += "list" }
        val badge = step { client.join("room") { loads += "badge" } }
        val received = listOf(collect(list), collect(badge))
        broadcast(1)
        step { repeat(2) { list.leave() } }
        broadcast(2)
        assertEquals(SendException.CHANNEL_CLOSED, failureOf(list.enqueue("message", emptyObject)))
        step { badge.leave() }
        assertEquals(listOf(listOf(1), listOf(1, 2)), received)
        assertEquals(listOf("list", "badge"), loads)
        assertEquals(listOf("phx_join", "phx_leave"), socket.written.map { it.event })
    }

    @Test
    fun `a message outlives its screens, and the topic is left after its reply`() = scene(store) {
        val restored = mutableListOf<String>()
        step { client.join("room").apply { enqueue("message", emptyObject, key = "typed") }.leave() }
        step { client.join("room", onRestore = { restored += it.key }) }.leave()
        connect()
        accept()
        reply(socket.all("message").single())
        assertEquals(listOf("typed"), restored)
        assertEquals(listOf("phx_join", "message", "phx_leave"), socket.written.map { it.event })
        assertEquals(setOf("skein:user"), store.values.keys)
    }

    @Test
    fun `the next screen continues behind the last one, and names the connection that has sent in between`() = scene(store) {
        room().also(::collect).apply { enqueue("message", emptyObject) }.leave()
        client.disconnect()
        connect()
        reply(join, response = """{"_skein": {"cursor": "s:h:0", "recovered": true, "connection": "d"}}""")
        broadcast(1)
        step { client.join("room", storeCursor = true) }
        assertEquals(json("""{"since": "s:h:0", "connections": ["d", "c"]}"""), join.payload["_skein"])
    }

    @Test
    fun `a screen that only sends leaves the first load, messages and gaps to the next one`() = scene(store) {
        connect()
        for ((position, since) in listOf("s:h:0" to null, "s:h:0" to "s:h:0", "s:h:5" to "s:h:0")) {
            val sender = step { client.join("room", storeCursor = true) }
            accept(position, recovered = position == since)
            broadcast(1)
            step { sender.leave() }
            val reader = step { client.join("room", storeCursor = true) }
            assertEquals(since, join.payload["_skein"]["since"].text)
            accept()
            collect(reader)
            step { reader.leave() }
        }
    }

    @Test
    fun `a discard also removes the messages that the store has not returned yet`() {
        scene(store) { step { client.join("room").enqueue("message", emptyObject) } }
        scene(store) { step { client.join("room").leave(discard = true) } }
        assertEquals(emptyMap(), store.values)
    }

    @Test
    fun `a screen that falls behind holds the stored cursor, and has a gap alone`() = scene(store) {
        val fast = collect(room())
        val slow = step { client.join("room", storeCursor = true) }
        (1..1500).forEach(::broadcast)
        assertTrue(store.has("s:h:0"))
        val late = collect(slow)
        broadcast(1501)
        assertEquals((1..1501).toList(), fast)
        assertEquals((1..1000) + 1501, late)
        assertIs<GapException>(errors.single())
    }

    @Test
    fun `messages wait for a load, but not for one that hangs, and a slow load succeeds`() = scene(store) {
        val numbers = collect(room { delay(15.seconds) })
        broadcast(1)
        assertEquals(emptyList(), numbers)
        time.pass(11.seconds)
        broadcast(2)
        assertEquals(listOf(1), numbers)
        assertFalse(store.has("s:h:"))
        time.pass(15.seconds)
        assertEquals(listOf(1, 2), numbers)
        assertTrue(store.has("s:h:2"))
        assertIs<LoadException>(errors.single())
    }

    @Test
    fun `a load that ignores its cancellation does not have the last word`() = scene(store) {
        var calls = 0
        var shown = 0
        room {
            val call = ++calls
            if (call == 1) withContext(NonCancellable) { delay(30.seconds) }
            shown = call
        }
        time.pass(5.minutes)
        assertEquals(3, shown)
    }

    @Test
    fun `a slow collector receives a whole burst, and one that hangs is reported once`() = scene {
        val room = room()
        val numbers = mutableListOf<Int>()
        room.messages.onEach { delay(if (it.number == 1) 60_000 else 3) }.onEach { numbers += it.number }.launchIn(scope)
        (1..3000).forEach(::broadcast)
        time.pass(2.minutes)
        assertEquals((1..3000).toList(), numbers)
        assertIs<SlowCollectorException>(errors.single())
    }

    @Test
    fun `an overflow that the history cannot repair is reported, also after the close of the channel`() {
        for (isClosed in listOf(false, true)) {
            scene {
                val room = room()
                (1..1001).forEach(::broadcast)
                if (isClosed) receive(Frame(join.joinRef, null, "room", "phx_close"))
                collect(room)
                accept("s:h:zz", recovered = false)
                assertIs<GapException>(errors.single())
            }
        }
    }
}
