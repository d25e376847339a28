package io.github.skeinmesh.client

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.delay
import kotlinx.coroutines.job
import kotlinx.coroutines.withContext
import org.junit.Test
import java.io.IOException
import kotlin.test.assertEquals
import kotlin.test.assertIs
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.minutes
import kotlin.time.Duration.Companion.seconds

class StorageTest {
    private val hello = json("""{"text": "hello"}""")
    private val store = MemoryStore()

    private fun stored(key: String) = """{"user": "ada", "key": "$key", "event": "message", "payload": {}}"""

    private fun Scene.sentKeys() = socket.all("message").map { it.ref?.substringAfter("key=") }

    /** A read of a file ignores its cancellation in the same way. */
    private suspend fun hang(): Unit = withContext(NonCancellable) { awaitCancellation() }

    @Test
    fun `a channel joins after ten seconds of a read that hangs, and leaves its entries alone`() = scene(store) {
        store.values["skein:user"] = "\"ada\""
        store.values["skein:unsent:room"] = "[${stored("old")}]"
        store.values["skein:cursor:room"] = """{"user": "ada", "cursor": "s:h:7"}"""
        val before = store.values.toMap()
        store.beforeRead = { hang() }
        client.join("room").enqueue("message", hello, key = "new")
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
        assertIs<StoreException>(errors.single())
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
        step { client.join("room", onRestore = { if (it.key == "first") error("no such row") else restored += it.key }) }
        assertEquals(listOf("second"), restored)
        assertIs<RestoreException>(errors.single())
    }
}
