package io.github.skeinmesh.client

import kotlinx.coroutines.awaitCancellation
import org.junit.Test
import kotlin.math.roundToInt
import kotlin.test.assertEquals
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

class PatienceTest {
    @Test
    fun `handshakes and tokens get up to 80 s, and 10 s from a change of the network`() {
        for (hangs in listOf(false, true)) {
            scene {
                if (hangs) token = { awaitCancellation() }
                step { client.connect() }
                assertEquals(listOf(10, 20, 40, 80, 80), List(5) { secondsToError().also { awaitAttempt() } })
                client.networkAvailable()
                assertEquals(10, secondsToError())
            }
        }
    }

    @Test
    fun `silence gets more time, until the moment when a connection has caught up`() {
        with(Scene(heartbeat = 30.seconds)) {
            room()
            for (expected in listOf(60 to 1, 90 to 3, 150 to 5)) {
                val silent = socket
                assertEquals(expected, secondsToError() to silent.all("heartbeat").size)
                awaitAttempt()
                open()
                accept()
            }
            reply(socket.all("heartbeat").single())
            assertEquals(60, secondsToError())
        }
    }

    private fun Scene.awaitAttempt() = secondsUntil { client.state.value == ConnectionState.Connecting }

    private fun Scene.secondsToError(): Int {
        errors.clear()
        return secondsUntil { errors.isNotEmpty() }
    }

    private fun Scene.secondsUntil(condition: () -> Boolean): Int {
        val steps = (1..10_000).first {
            time.pass(100.milliseconds)
            condition()
        }
        return (steps / 10.0).roundToInt()
    }
}
