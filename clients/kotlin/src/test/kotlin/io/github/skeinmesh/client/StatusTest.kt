package io.github.skeinmesh.client

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.delay
import org.junit.Test
import java.util.concurrent.TimeoutException
import kotlin.test.assertEquals
import kotlin.test.assertFalse
import kotlin.test.assertIs
import kotlin.test.assertNull
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.seconds

class StatusTest {
    private val hello = json("""{"text": "hello"}""")
    private val Scene.reports get() = errors.filterIsInstance<RetryException>()

    @Test
    fun `a message waits for each retry time, and its cancellation ends the last one`() = scene {
        val room = room()
        val first = step { room.enqueue("message", hello, key = "first") }
        for (attempt in 1..3) {
            time.pass(17.seconds)
            assertEquals(emptyList(), reports)
            reply(socket.all("message").last(), "error", """{"reason": "timeout", "retry_after_ms": 60000}""")
            time.pass(59.seconds)
            assertEquals(attempt, socket.all("message").size)
        }
        step { room.enqueue("next", hello) }
        with(reports.single()) {
            assertEquals(listOf("room", "timeout", "message", "first"), listOf(topic, reason, event, key))
            assertEquals(hello, payload)
            step { cancel() }
        }
        assertEquals(1, socket.all("next").size)
        assertEquals(SendException.CANCELLED, failureOf(first))
        assertEquals(1, errors.size)
    }

    @Test
    fun `planned ends of a connection are no failures of a message`() = scene {
        step { room().enqueue("message", hello) }
        repeat(3) {
            closeWith(1012)
            open()
            accept()
            client.disconnect()
            connect()
            accept()
        }
        assertEquals(emptyList(), reports)
    }

    @Test
    fun `a slow load is an error until its repetition has returned`() = scene {
        val room = room { delay(15.seconds) }
        assertEquals(false to null, room.loaded.value to room.loadError.value)
        time.pass(10.seconds)
        assertIs<TimeoutException>(room.loadError.value?.cause)
        time.pass(17.seconds)
        assertEquals(true to null, room.loaded.value to room.loadError.value)
    }

    @Test
    fun `the state of one user is not loaded for the next`() = scene {
        val room = room {}
        assertTrue(room.loaded.value)
        token = { jwt("""{"sub": "bob"}""") }
        client.disconnect()
        connect()
        assertFalse(room.loaded.value)
        accept()
        assertTrue(room.loaded.value)
        assertNull(room.loadError.value)
    }

    @Test
    fun `a token that a channel refuses is reported`() = scene {
        room()
        step { client.refreshToken() }
        reply(socket.all("skein:token").single(), "error", """{"reason": "unavailable"}""")
        assertEquals("room refuses it: unavailable", assertIs<TokenException>(errors.single()).cause?.message)
    }

    @Test
    fun `a valid token waits 10 s for a better one, whose request continues`() = scene {
        connect()
        token = { awaitCancellation() }
        closeWith(1008)
        open()
        val late = CompletableDeferred<String>()
        token = { late.await() }
        step { socket.listener.onClosing(socket, 1008, "") }
        time.pass(11.seconds)
        assertEquals(3, sockets.size)
        open()
        step { late.complete(jwt("""{"sub": "ada"}""")) }
        closeWith(1011)
        assertEquals(4 to 3, sockets.size to requests)
    }
}
