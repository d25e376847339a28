package io.github.skeinmesh.client

import org.junit.Test
import java.io.IOException
import kotlin.test.assertEquals
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

class MoveTest {
    private fun Scene.move() = receive(Frame(null, null, "phoenix", "skein:move", json("""{"reason": "drain"}""")))

    private fun Scene.fail() = step { socket.listener.onFailure(socket, IOException("refused"), null) }

    /** Returns the milliseconds from the end of a connection to the next attempt, for each of 100 clients. */
    private fun pausesAfter(end: Scene.() -> Unit) = List(100) {
        val scene = Scene()
        scene.connect(known = "ada")
        scene.end()
        var pause = 0
        while (scene.client.state.value == ConnectionState.Waiting) {
            scene.time.pass(10.milliseconds)
            pause += 10
        }
        pause
    }

    private fun assertSpreadOverASecond(pauses: List<Int>) {
        assertTrue(pauses.max() in 500..1010 && pauses.count { it == 0 } < 10, "$pauses")
    }

    @Test
    fun `an announced move has no pause, no error and no request for a token`() = scene {
        room()
        move()
        assertEquals(listOf(1000, null), sockets.map { it.closeCode })
        open("ada")
        assertEquals(1, socket.all("phx_join").size)
        assertEquals(emptyList(), errors)
        assertEquals(1, requests)
    }

    @Test
    fun `a close without the announcement keeps its pause`() {
        assertSpreadOverASecond(pausesAfter { step { socket.listener.onClosing(socket, 1012, "drain") } })
    }

    @Test
    fun `the pause continues if the immediate attempt fails`() {
        val pauses = pausesAfter {
            move()
            fail()
        }
        assertSpreadOverASecond(pauses)
    }

    @Test
    fun `a repeated move keeps its pause, and a later one does not`() {
        fun secondMove(seconds: Int) = pausesAfter {
            move()
            open("ada")
            time.pass(seconds.seconds)
            move()
        }
        assertSpreadOverASecond(secondMove(4))
        assertEquals(setOf(0), secondMove(6).toSet())
    }

    @Test
    fun `the messages before the announcement are delivered`() = scene {
        val numbers = collect(room())
        socket.listener.onMessage(socket, Frame(null, "s:h:1", "room", "message", json("""{"n": 1}""")).encode())
        move()
        assertEquals(listOf(1), numbers)
    }
}
