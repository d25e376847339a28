package io.github.skeinmesh.client

import kotlinx.coroutines.delay
import org.junit.Test
import java.io.IOException
import kotlin.test.assertEquals
import kotlin.test.assertFalse
import kotlin.time.Duration.Companion.minutes
import kotlin.time.Duration.Companion.seconds

class UsersTest {
    @Test
    fun `a refresh around a logout leaves no token to the next user`() = scene {
        connect()
        step { client.refreshToken() }
        client.refreshToken()
        step { client.disconnect() }
        step { client.refreshToken() }
        val earlier = requests
        connect("bob")
        assertEquals(earlier + 1, requests)
    }

    @Test
    fun `a guest who logs in gets a new connection, once`() = scene {
        token = { "guest" }
        connect()
        for (user in listOf("ada", "ada", null)) step { client.connect(user) }
        assertEquals(2, sockets.size)
    }

    @Test
    fun `the next user gets a load, and nothing that waited for the earlier one`() = scene {
        var loads = 0
        val room = room { loads++ }
        broadcast(1)
        receive(Frame(null, null, "room", "presence_state", json("""{"eve": {"metas": [{}]}}""")))
        connect("bob")
        assertEquals(emptyList(), collect(room))
        assertEquals(emptyMap(), room.presence.value)
        assertEquals(json("""{"since": null, "connections": []}"""), join.payload["_skein"])
        accept()
        assertEquals(2, loads)
    }

    @Test
    fun `messages from before a login wait until its token names the user`() {
        for ((user, expected) in mapOf("ada" to listOf(1), "bob" to emptyList())) {
            scene {
                val room = room()
                broadcast(1)
                token = { jwt("""{"sub": "$user"}""").also { delay(1.seconds) } }
                client.disconnect()
                client.connect()
                val numbers = collect(room)
                time.pass(2.seconds)
                assertEquals(expected, numbers)
            }
        }
    }

    @Test
    fun `a user who may be the same gets a load and the missed messages`() = scene {
        var loads = 0
        token = { "opaque $requests" }
        room { loads++ }
        broadcast(1)
        client.disconnect()
        connect()
        assertEquals(json("""{"since": "s:h:1", "connections": []}"""), join.payload["_skein"])
        accept("s:h:1")
        assertEquals(2, loads)
    }

    @Test
    fun `a stored message is shown only to its user, also if the join comes first`() {
        for (user in listOf("ada", "bob")) {
            val store = MemoryStore()
            scene(store) { step { room().enqueue("secret", emptyObject) } }
            scene(store) {
                val restored = mutableListOf<String>()
                token = { jwt("""{"sub": "$user"}""") }
                step { client.join("room", onRestore = { restored += it.event }) }
                connect()
                assertEquals(if (user == "ada") listOf("secret") else emptyList(), restored)
                assertEquals(user == "ada", store.has("secret"))
                assertFalse("secret" in errors.toString())
            }
        }
    }

    @Test
    fun `a screen that opens between a logout and a login shows nothing of the earlier user`() = scene {
        val restored = mutableListOf<Outgoing>()
        room().apply { enqueue("secret", emptyObject) }.leave(discard = false)
        client.disconnect()
        step { client.join("room", onRestore = { restored += it }) }
        connect("bob")
        assertEquals(emptyList(), restored)
    }

    @Test
    fun `the edge decides whether a stored message is the user's, whatever the names are`() {
        for (next in listOf("7", "8")) {
            val store = MemoryStore()
            scene(store) {
                connect("Ada", known = "7")
                step { client.join("room").enqueue("secret", emptyObject) }
            }
            scene(store) {
                client.join("room")
                connect("Ada", known = next)
                accept()
                assertEquals(next == "7", socket.all("secret").isNotEmpty())
                assertEquals(next == "7", store.has("secret"))
                assertFalse("_skein_user" in socket.request().toString())
            }
        }
    }

    @Test
    fun `without tokens, the stored messages of a user are shown once an attempt fails without a refusal`() {
        for (known in listOf("", "ada")) {
            val store = MemoryStore()
            with(Scene(store, hasTokens = false)) {
                connect(known = known)
                step { client.join("room").enqueue("message", emptyObject) }
            }
            with(Scene(store, hasTokens = false)) {
                var restored = 0
                client.connect()
                step { client.join("room", onRestore = { restored++ }) }
                closeWith(4403, """{"reason": "unauthorized"}""")
                assertEquals(if (known == "") 1 else 0, restored)
                closeWith(1012)
                assertEquals(1, restored)
                open(known)
                assertEquals(1, restored)
            }
        }
    }

    @Test
    fun `a join handler that names another user counts only on the connection of a guest`() {
        for ((known, failure) in mapOf("" to "user changed", "ada" to null)) {
            scene {
                val message = client.join("room").enqueue("message", emptyObject)
                connect(known = known)
                for (nickname in listOf("one", "two")) {
                    closeWith(1012)
                    open(known)
                    receive(Frame(join.ref, null, "room", "skein:user", json("""{"user": "$nickname"}""")))
                }
                assertEquals(failure, failureOf(message))
            }
        }
    }

    @Test
    fun `a token of another user that comes during a handshake replaces it`() = scene {
        step { client.connect() }
        upgrade()
        token = { jwt("""{"sub": "bob"}""") }
        step { client.refreshToken() }
        assertEquals(listOf(1000, null), sockets.map { it.closeCode })
    }

    @Test
    fun `after a disconnect by the backend, only the token of a later request connects`() = scene {
        connect()
        val valid = token
        token = { valid().also { delay(5.seconds) } }
        step { client.refreshToken() }
        token = { throw IOException("status 401") }
        step { socket.listener.onClosing(socket, 1001, "logout") }
        time.pass(5.minutes)
        assertEquals(1, sockets.size)
        token = valid
        step { client.networkAvailable() }
        assertEquals(2, sockets.size)
    }
}
