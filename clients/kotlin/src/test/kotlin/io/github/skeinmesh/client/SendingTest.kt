package io.github.skeinmesh.client

import kotlinx.coroutines.cancel
import kotlinx.coroutines.job
import kotlinx.coroutines.launch
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonNull
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonPrimitive
import org.junit.Test
import kotlin.test.assertEquals
import kotlin.test.assertFailsWith
import kotlin.test.assertFalse
import kotlin.test.assertIs
import kotlin.test.assertNotNull
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.minutes

class SendingTest {
    private val hello = json("""{"text": "hello"}""")

    @Test
    fun `a message outlives its caller, and its failure then goes to onError`() = scene {
        val room = client.join("room")
        step { scope.launch { room.send("message", hello) } }.cancel()
        connect()
        accept()
        reply(socket.all("message").single(), "error", """{"reason": "spam"}""")
        assertEquals("spam", assertIs<SendException>(errors.single()).reason)
    }

    @Test
    fun `a message that was withdrawn leaves the store, and is not sent`() {
        val store = MemoryStore()
        scene(store) {
            val message = step { client.join("room").enqueue("message", hello) }
            assertTrue(store.has("hello"))
            step { message.cancel() }
            connect()
            accept()
            assertEquals(SendException.CANCELLED, failureOf(message))
            assertFalse(store.has("hello"))
            assertEquals(emptyList(), socket.all("message"))
        }
    }

    @Test
    fun `32 pushes wait for their replies, and only one after a temporary error`() = scene {
        val room = room()
        step { repeat(100) { room.enqueue("message", hello, key = "k$it") } }
        assertEquals(listOf("key=k0") + (1..31).map { "next;key=k$it" }, socket.all("message").map { it.ref?.substringAfter(';') })
        reply(socket.all("message").first(), "error", """{"reason": "unavailable"}""")
        time.pass(1.minutes)
        assertEquals(33, socket.all("message").size)
        reply(socket.all("message").last())
        assertEquals(65, socket.all("message").size)
    }

    @Test
    fun `the end of the scope or the client fails the messages, and keeps them for the next client`() {
        for (end in listOf<Scene.() -> Unit>({ scope.cancel() }, { client.close() })) {
            val store = MemoryStore()
            scene(store) {
                time.pass()
                val room = client.join("room")
                val message = room.enqueue("message", hello, key = "first")
                step { end() }
                assertEquals(SendException.CLIENT_CLOSED, failureOf(message))
                assertEquals(SendException.CHANNEL_CLOSED, failureOf(room.enqueue("message", hello)))
                assertEquals(0, scope.coroutineContext.job.children.count())
            }
            scene(store) {
                val restored = mutableListOf<String>()
                step { client.join("room", onRestore = { restored += it.key }) }
                assertEquals(listOf("first"), restored)
            }
        }
    }

    @Test
    fun `a discard removes the messages from the store, also for a join that follows at once`() {
        val store = MemoryStore()
        scene(store) {
            val room = client.join("room")
            val message = step { room.enqueue("message", hello) }
            room.leave(discard = true)
            room()
            assertEquals(SendException.CHANNEL_CLOSED, failureOf(message))
            assertEquals(emptyList(), socket.all("message"))
            assertFalse(store.has("hello"))
        }
    }

    @Test
    fun `a store that fails is reported, and the channel continues`() = scene(MemoryStore().apply { isBroken = true }) {
        val room = room()
        step { room.enqueue("message", hello) }
        assertEquals(1, socket.all("message").size)
        assertIs<StoreException>(errors.first())
    }

    @Test
    fun `with opaque tokens, a message survives a disconnect only under the same name`() {
        for ((users, failure) in mapOf(("ada" to "ada") to null, ("ada" to "bob") to "user changed", (null to null) to "user changed")) {
            scene {
                token = { "opaque $requests" }
                connect(users.first)
                val message = client.join("room").enqueue("message", hello)
                client.disconnect()
                connect(users.second)
                accept()
                assertEquals(failure, failureOf(message), "$users")
                assertEquals(if (failure == null) 1 else 0, socket.all("message").size, "$users")
            }
        }
    }

    @Test
    fun `a push has no key, needs a join, and reports its rejection`() = scene {
        val room = client.join("room")
        assertFalse(room.push("position", hello))
        connect()
        accept()
        assertTrue(step { room.push("position", hello) })
        val push = socket.all("position").single()
        assertNotNull(push.ref?.toIntOrNull())
        reply(push, "error", """{"reason": "not allowed"}""")
        assertEquals("not allowed", assertIs<SendException>(errors.single()).reason)
    }

    @Test
    fun `a message that no edge accepts is refused at once`() = scene {
        val room = client.join("room")
        fun nested(levels: Int): JsonElement = if (levels == 0) JsonNull else JsonArray(listOf(nested(levels - 1)))
        fun enqueue(value: JsonElement) = room.enqueue("message", JsonObject(mapOf("value" to value)))

        enqueue(nested(511))
        enqueue(JsonPrimitive("😀"))
        for (value in listOf(nested(512), JsonPrimitive("😀".take(1)), JsonPrimitive(Double.NaN), Json.parseToJsonElement("1e999"))) {
            assertFailsWith<IllegalArgumentException> { enqueue(value) }
        }
        for ((event, key) in listOf("" to "key", "phx_join" to "key", "message" to "", "message" to "ö".repeat(65))) {
            assertFailsWith<IllegalArgumentException> { room.enqueue(event, hello, key) }
        }
    }
}
