package io.github.skeinmesh.client

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.cancel
import kotlinx.coroutines.delay
import kotlinx.coroutines.job
import kotlinx.coroutines.launch
import kotlinx.coroutines.withContext
import org.junit.Test
import java.io.IOException
import kotlin.test.assertEquals
import kotlin.test.assertFalse
import kotlin.test.assertIs
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.minutes
import kotlin.time.Duration.Companion.seconds

class StorageTest {
    private val hello = json("""{"text": "hello"}""")
    private val store = MemoryStore()

    private fun stored(key: String) = """{"user": "ada", "key": "$key", "event": "message", "payload": {}}"""

    private fun Scene.sentKeys() = socket.all("message").map { it.ref?.substringAfter("key=") }

    /** Returns a list that receives "stored", or the kind of the failure. */
    private fun Scene.outcome(message: Outgoing): List<String> = mutableListOf<String>().also { result ->
        step {
            CoroutineScope(time).launch {
                val error = runCatching { message.stored() }.exceptionOrNull()
                result += (error as? SendException)?.reason ?: error?.javaClass?.simpleName ?: "stored"
            }
        }
    }

    /** A read of a file ignores its cancellation in the same way. */
    private suspend fun hang(): Unit = withContext(NonCancellable) { awaitCancellation() }

    @Test
    fun `a channel joins after ten seconds of a read that hangs, and leaves its entries alone`() = scene(store) {
        store.values["skein:user"] = "\"ada\""
        store.values["skein:unsent:room"] = "[${stored("old")}]"
        store.values["skein:cursor:room"] = """{"user": "ada", "cursor": "s:h:7"}"""
        val before = store.values.toMap()
        store.beforeRead = { hang() }
        client.join("room", storeCursor = true).enqueue("message", hello, key = "new")
        connect()
        time.pass(10.seconds)
        accept()
        assertEquals(listOf("new"), sentKeys())
        assertEquals(before.keys, errors.map { assertIs<StoreException>(it).key }.toSet())

        step { client.close() }
        assertEquals(before, store.values)
        assertEquals(0, scope.coroutineContext.job.children.count())
    }

    @Test
    fun `a write that hangs is reported, delays no other key, and is followed by the latest value`() = scene(store) {
        val recovered = CompletableDeferred<Unit>()
        store.beforeWrite = { if (it == "skein:unsent:room") recovered.await() }
        val room = room()
        step { room.enqueue("message", hello, key = "first") }
        step { room.enqueue("message", hello, key = "second") }
        step { client.join("other").enqueue("message", hello, key = "third") }
        assertEquals("other", join.topic)
        assertTrue(store.has("third"))
        accept()
        time.pass(1.minutes)
        assertEquals("skein:unsent:room", assertIs<StoreException>(errors.single()).key)
        step { recovered.complete(Unit) }
        assertTrue(store.has("second"))
    }

    @Test
    fun `a write that hangs does not keep a closed client alive`() = scene(store) {
        store.beforeWrite = { hang() }
        step { client.join("room").enqueue("message", hello) }
        client.close()
        time.pass(10.seconds)
        assertEquals(0, scope.coroutineContext.job.children.count())
        assertEquals(listOf(StoreException::class, SendException::class), errors.map { it::class })
    }

    @Test
    fun `a message keeps the last user if the client closes before it has read that user`() {
        store.values["skein:user"] = "\"ada\""
        store.beforeRead = { if (it == "skein:user") delay(1.seconds) }
        scene(store) {
            step { client.join("room").enqueue("message", hello) }
            client.close()
            time.pass(2.seconds)
        }
        assertTrue(store.has("hello"))
        scene(store) {
            client.join("room")
            connect("bob")
            time.pass(2.seconds)
            accept()
            assertEquals(emptyList(), sentKeys())
        }
    }

    @Test
    fun `an entry is replaced if it is damaged, but not if its read has failed`() = scene(store) {
        store.values["skein:unsent:room"] = "[${stored("old")}]"
        store.values["skein:unsent:other"] = "[{"
        store.beforeRead = { if (it == "skein:unsent:room") throw IOException("the device is locked") }
        step { room().enqueue("message", hello, key = "new") }
        step { client.join("other").enqueue("message", hello, key = "replacement") }
        assertEquals(listOf("new"), sentKeys())
        assertEquals("[${stored("old")}]", store.values["skein:unsent:room"])
        assertTrue(store.has("replacement"))
        assertEquals(2, errors.size)
    }

    @Test
    fun `a message from after a logout is not stored under the earlier user`() {
        scene(store) {
            val room = room()
            token = { throw IOException("no network") }
            client.disconnect()
            client.connect()
            step { room.enqueue("message", hello) }
        }
        scene(store) {
            room()
            assertEquals(emptyList(), sentKeys())
            assertEquals(SendException.USER_CHANGED, assertIs<SendException>(errors.single()).reason)
        }
    }

    @Test
    fun `a damaged message does not take the others with it`() = scene(store) {
        store.values["skein:unsent:room"] = "[${stored("first")}, {}, ${stored("third")}]"
        room()
        assertEquals(listOf("first", "third"), sentKeys())
        assertIs<StoreException>(errors.single())
    }

    @Test
    fun `onRestore gets the other messages after it has failed`() = scene(store) {
        store.values["skein:unsent:room"] = "[${stored("first")}, ${stored("second")}]"
        val restored = mutableListOf<String>()
        client.connect("ada")
        step { client.join("room", onRestore = { if (it.key == "first") error("no such row") else restored += it.key }) }
        assertEquals(listOf("second"), restored)
        assertIs<RestoreException>(errors.single())
    }

    @Test
    fun `the next client waits for the last writes of a closed one`() {
        for (end in listOf<Scene.() -> Unit>({ scope.cancel() }, { client.close() })) {
            val slow = MemoryStore().apply { beforeWrite = { delay(1.seconds) } }
            val first = Scene(slow)
            val room = first.step { first.client.join("room") }
            repeat(3) { room.enqueue("message", hello, key = "k$it") }
            first.end()
            scene(slow) {
                val restored = mutableListOf<String>()
                step { client.join("room", onRestore = { restored += it.key }) }
                first.time.pass(3.seconds)
                time.pass()
                assertEquals(listOf("k0", "k1", "k2"), restored)
            }
        }
    }

    @Test
    fun `a write that outlives its client delays only its own key`() {
        val recovered = CompletableDeferred<Unit>()
        store.beforeWrite = { if (it == "skein:unsent:room") withContext(NonCancellable) { recovered.await() } }
        val first = Scene(store)
        val late = first.outcome(first.client.join("room").enqueue("message", hello, key = "late"))
        first.client.close()
        first.time.pass(10.seconds)
        assertEquals(listOf("StoreException"), late)
        scene(store) {
            val restored = mutableListOf<String>()
            client.join("room", onRestore = { restored += it.key })
            assertEquals(listOf("stored"), outcome(client.join("other").enqueue("message", hello)))
            first.step { recovered.complete(Unit) }
            time.pass()
            assertEquals(listOf("late"), restored)
        }
    }

    @Test
    fun `stored and closeAndJoin wait for the write that has the message`() = scene(store) {
        store.beforeWrite = { delay(1.seconds) }
        val room = client.join("room")
        val first = outcome(room.enqueue("message", hello))
        val second = outcome(room.enqueue("message", hello, key = "second"))
        val closing = step { scope.launch { client.closeAndJoin() } }
        assertEquals(emptyList(), first + second)
        time.pass(1.seconds)
        assertEquals(listOf("stored") to emptyList(), first to second)
        assertFalse(closing.isCompleted)
        time.pass(1.seconds)
        assertEquals(listOf("stored"), second)
        assertTrue(closing.isCompleted && store.has("second"))
    }

    @Test
    fun `stored fails if a read or a write does`() {
        val unreadable = MemoryStore().apply { beforeRead = { throw IOException("the device is locked") } }
        for (broken in listOf(unreadable, MemoryStore().apply { isBroken = true })) {
            scene(broken) {
                val room = client.join("room")
                repeat(2) { assertEquals(listOf("StoreException"), outcome(room.enqueue("message", hello))) }
            }
        }
    }

    @Test
    fun `without a store, stored follows the reply, and close drops the message`() = scene {
        val room = room()
        val sent = outcome(room.enqueue("message", hello))
        assertEquals(emptyList(), sent)
        reply(socket.all("message").single())
        val unsent = outcome(room.enqueue("message", hello))
        step { client.close() }
        assertEquals(listOf("stored", SendException.CHANNEL_CLOSED), sent + unsent)
    }
}
