package io.github.skeinmesh.client

import kotlinx.coroutines.awaitCancellation
import okhttp3.WebSocket
import okhttp3.WebSocketListener
import org.junit.Test
import java.io.IOException
import java.net.ProtocolException
import kotlin.test.assertEquals
import kotlin.test.assertFailsWith
import kotlin.test.assertIs
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.minutes
import kotlin.time.Duration.Companion.seconds

class ConnectionTest {
    @Test
    fun `the URL keeps its query, and adds escaped parameters`() {
        var url = ""
        val sockets = WebSocket.Factory { request, listener -> FakeSocket(request, listener).also { url = request.toString() } }
        Endpoint("wss://example.com/socket/?a=1", mapOf("b c" to "d&e"), sockets, 1.seconds).dial(null, object : WebSocketListener() {})
        assertTrue("https://example.com/socket/websocket?a=1&b+c=d%26e&vsn=2.0.0&_skein_wait=1" in url, url)
        assertFailsWith<IllegalArgumentException> { Endpoint("example.com", emptyMap(), sockets, 1.seconds) }
    }

    @Test
    fun `the error for an invalid URL quotes none of it`() {
        for (url in listOf("hunter2", "wss://ada:hunter2/@example.com", "hunter2://example.com")) {
            val error = assertFailsWith<IllegalArgumentException> { Endpoint(url, emptyMap(), ::FakeSocket, 1.seconds) }
            assertTrue("hunter2" !in error.stackTraceToString(), url)
        }
    }

    @Test
    fun `white space around a token is ignored, and no character causes an error`() {
        for ((given, sent) in mapOf(" abc\r\n" to "YWJj", "a\nb" to "YQpi", "a\u00e9" to "YcOp")) {
            scene {
                token = { given }
                step { client.connect() }
                assertTrue("bearer.phx.$sent" in socket.request().header("Sec-WebSocket-Protocol").orEmpty(), sent)
                assertEquals(emptyList(), errors)
            }
        }
    }

    @Test
    fun `a network that is back skips the pause, but not a retry time`() = scene {
        step { client.connect() }
        step { socket.listener.onFailure(socket, IOException("no route"), null) }
        step { client.networkAvailable() }
        assertEquals(2, sockets.size)

        step { socket.listener.onFailure(socket, IOException("refused"), socket.response(429).header("Retry-After", "20").build()) }
        client.networkAvailable()
        time.pass(19.seconds)
        assertEquals(ConnectionState.Waiting, client.state.value)
        time.pass(7.seconds)
        assertEquals(3, sockets.size)
        assertEquals(1, requests)
    }

    @Test
    fun `a new network ends a connection only if it has fallen silent`() = scene {
        connect()
        step { client.networkAvailable() }
        reply(socket.all("heartbeat").single())
        time.pass(11.seconds)
        assertEquals(ConnectionState.Open, client.state.value)

        client.networkAvailable()
        time.pass(11.seconds)
        assertTrue(sockets.first().isCancelled)
        assertEquals(2, sockets.size)
    }

    @Test
    fun `a handshake and a request for a token fail after ten seconds`() = scene {
        token = { awaitCancellation() }
        step { client.connect() }
        token = { "opaque" }
        time.pass(11.seconds)
        assertIs<TokenException>(errors.single())
        time.pass(10.seconds)
        assertTrue(sockets.first().isCancelled)
    }

    @Test
    fun `a planned move is no error, and a disconnect closes with 1000`() = scene {
        connect()
        step { socket.listener.onClosing(socket, 1012, "") }
        time.pass(1.seconds)
        open()
        step { client.disconnect() }
        time.pass(1.minutes)
        assertEquals(emptyList(), errors)
        assertEquals(listOf(1000, 1000), sockets.map { it.closeCode })
        assertEquals(ConnectionState.Closed, client.state.value)
    }

    @Test
    fun `a planned move is no error with OkHttp 3, but another reserved code is`() = scene {
        connect()
        for (code in listOf(1012, 1016)) {
            step { socket.listener.onFailure(socket, ProtocolException("Code $code is reserved and may not be used."), null) }
            time.pass(2.seconds)
            open()
        }
        assertTrue("1016" in errors.single().message.orEmpty())
        assertEquals(3, sockets.size)
    }

    @Test
    fun `the close that follows a join without a reply does not end the channel`() = scene {
        val room = client.join("room")
        connect()
        time.pass(10.seconds)
        receive(Frame(socket.all("phx_leave").single().joinRef, null, "room", "phx_close"))
        time.pass(1.seconds)
        accept()
        assertIs<ChannelState.Joined>(room.state.value)
    }

    @Test
    fun `a channel that is always rejected asks for few tokens, and joins at once with new rights`() = scene {
        val room = client.join("room")
        connect()
        repeat(120) {
            if (room.state.value == ChannelState.Joining) reply(join, "error", """{"reason": "not allowed by token"}""")
            time.pass(1.seconds)
        }
        assertTrue(requests in 4..9, "$requests requests in two minutes")

        reply(join, "error", """{"reason": "banned"}""")
        token = { jwt("""{"sub": "ada", "admin": true}""") }
        step { client.refreshToken() }
        assertEquals(jwt("""{"sub": "ada", "admin": true}"""), join.payload["token"].text)
    }

    @Test
    fun `a topic can be joined again directly after a leave`() = scene {
        val first = room()
        first.leave()
        val second = step { client.join("room") }
        receive(Frame(socket.all("phx_leave").single().joinRef, null, "room", "phx_close"))
        accept()
        assertEquals(ChannelState.Closed(), first.state.value)
        assertIs<ChannelState.Joined>(second.state.value)
    }
}
