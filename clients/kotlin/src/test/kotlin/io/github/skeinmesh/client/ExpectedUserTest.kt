package io.github.skeinmesh.client

import org.junit.Test
import kotlin.test.assertEquals
import kotlin.test.assertFalse
import kotlin.test.assertIs
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.seconds

class ExpectedUserTest {
    private val store = MemoryStore()
    private val Scene.sentKeys get() = socket.all("message").map { it.ref?.substringAfter("key=") }

    private fun leaveUnsent(user: String) = scene(store, user) {
        val room = client.join("room", json("""{"page": 2, "token": "secret"}"""))
        step { room.enqueue("message", emptyObject, key = user) }
    }

    @Test
    fun `a refused client tells each new reason once, but not for a used token`() = scene(expectedUser = "a&b") {
        client.join("room")
        connect(known = "a&b")
        closeWith(1012)
        val refusals = listOf("unauthorized", "unauthorized", "unauthorized", "another user").map { reason ->
            upgrade()
            assertEquals(listOf("heartbeat"), socket.written.map { it.event })
            closeWith(4403, """{"reason": "$reason", "status": 401}""")
            client.refusal.value
        }
        assertEquals(listOf(null, "unauthorized", "unauthorized", "another user"), refusals)
        val reported = errors.map { (it as? RefusedException)?.reason }
        assertEquals(listOf(null, "unauthorized", null, "another user"), reported)
        assertEquals(List(4) { 401 }, errors.map { (it as ConnectionException).code })
        assertTrue("_skein_user=a%26b" in socket.request().toString())
        closeWith(1012)
        assertEquals(null, client.refusal.value)
    }

    @Test
    fun `only a guest sends the stored message of a guest`() {
        for (expected in listOf(null, "")) {
            for (next in listOf("", "ada")) {
                val store = MemoryStore()
                Scene(store, expectedUser = expected, hasTokens = false).apply {
                    val room = client.join("room")
                    connect(known = "")
                    step { room.enqueue("message", emptyObject, key = "k") }
                }
                Scene(store, expectedUser = expected?.let { next }, hasTokens = false).apply {
                    client.join("room")
                    connect(known = next)
                    accept()
                    assertEquals(listOf<String?>("k").filter { next == "" }, sentKeys, "$expected, then $next")
                }
            }
        }
    }

    @Test
    fun `users share a store, and each sends its own messages without a screen`() {
        val users = listOf("ada", "ada:page:1") // Without escaping, these two could share keys.
        users.forEach(::leaveUnsent)
        assertFalse(store.has("secret"))
        for (user in users) {
            scene(store, user) {
                connect(known = user)
                assertEquals("2", join.payload["page"].text)
                accept()
                assertEquals(listOf<String?>(user), sentKeys)
                reply(socket.all("message").single())
                assertEquals(1, socket.all("phx_leave").size)
            }
        }
        assertEquals(emptyMap(), store.values)
    }

    @Test
    fun `the index has each stored message after every write, and a failed write is repeated`() {
        val index = "skein:user:ada:topics"
        store.beforeWrite = { assertFalse(store.has("message") && index !in store.values) }
        scene(store, "ada") {
            val room = client.join("room")
            val first = step { room.enqueue("message", emptyObject) }
            first.cancel()
            step { room.enqueue("message", emptyObject) }.cancel()
            time.pass()
            assertEquals(emptyList(), errors)
            assertEquals(emptyMap(), store.values)

            store.beforeWrite = { check(it != index) }
            step { room.enqueue("message", emptyObject) }
            assertIs<StoreException>(errors.single())
            store.beforeWrite = {}
            time.pass(1.seconds)
            assertTrue(index in store.values)
        }
    }

    @Test
    fun `an expected user takes only its own from the keys of all users`() {
        store.values["skein:unsent:room"] = mapOf(
            "by-label" to """ "user": "7" """,
            "of-bob" to """ "user": "7", "known": "8" """,
            "by-former-name" to """ "user": "Ada" """,
            "of-anybody" to """ "user": null """,
            "by-edge" to """ "user": "other", "known": "7" """,
        ).map { (key, author) -> """{$author, "key": "$key", "event": "message", "payload": {}}""" }.toString()
        scene(store, "7") {
            connect("Ada", known = "7")
            val room = step { client.join("room") }
            accept()
            assertEquals(listOf("by-label", "by-former-name", "by-edge"), sentKeys)
            assertIs<StoreException>(errors.single())
            step { room.leave(discard = true) }
        }
        val remaining = parseOrNull(store.values.getValue("skein:unsent:room")) as List<*>
        assertEquals(2, remaining.size)
        assertEquals(listOf(false, true, true), listOf("by-", """"known":"8"""", "of-anybody").map(store::has))
    }

    @Test
    fun `a token that seems to be of another user needs a new connection`() {
        val cases = listOf(
            Triple("""{"id": 7}""", """{"id": 8}""", false),
            Triple("""{"id": 7, "sub": "a"}""", """{"id": 7, "sub": "b"}""", true),
            Triple("""{"sub": "7"}""", """{"sub": "8", "team": 7}""", false),
            Triple("""{"sub": "a"}""", """{"sub": "b"}""", false),
            Triple("""{"sub": "a"}""", """{"sub": "a", "jti": 2}""", true),
        )
        for ((first, second, isSame) in cases) {
            scene(expectedUser = "7") {
                token = { jwt(first) }
                connect()
                token = { jwt(second) }
                client.refreshToken()
                time.pass(1.seconds)
                assertEquals(if (isSame) 1 else 2, sockets.size, second)
            }
        }
    }

    @Test
    fun `a connection that does not name its user is refused`() = scene(expectedUser = "ada") {
        client.join("room", storeCursor = true)
        step { client.connect() }
        upgrade()
        val unnamed = socket
        broadcast(1)
        assertEquals("user not confirmed", client.refusal.value)
        assertEquals(listOf("heartbeat"), unnamed.written.map { it.event })
    }

    @Test
    fun `a topic without a history leaves no trace`() = scene(store, "ada") {
        collect(client.join("room", storeCursor = true))
        step { client.connect() }
        repeat(2) {
            open(known = "ada")
            reply(join)
            closeWith(1012)
        }
        assertEquals(emptyList(), errors)
        assertEquals(emptyMap(), store.values)
    }
}
