package io.github.skeinmesh.client

import org.junit.Test
import kotlin.test.assertContentEquals
import kotlin.test.assertEquals
import kotlin.test.assertFalse
import kotlin.test.assertNotEquals
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.seconds
import kotlin.time.TestTimeSource

class FormatTest {
    @Test
    fun `binary frames have their fields`() {
        fun decode(kind: Int, vararg fields: String) = Frame.decode(
            byteArrayOf(kind.toByte()) + fields.map { it.utf8Size().toByte() } + fields.joinToString("").toByteArray() + byteArrayOf(7),
        )
        val topic = "ö".repeat(100)
        assertEquals("""["1",null,"$topic","photo",null]""", decode(0, "1", topic, "photo").encode())
        assertEquals("""["1","2","room","phx_reply",{"status":"ok"}]""", decode(1, "1", "2", "room", "ok").encode())
        assertEquals("""[null,null,"room","photo",null]""", decode(2, "room", "photo").encode())
        assertContentEquals(byteArrayOf(7), decode(2, "room", "photo").bytes)
    }

    @Test
    fun `a frame that cannot be read is reported, and later ones arrive`() = scene {
        val numbers = collect(room())
        for (text in listOf("", "{}", "[1]", "[null, null, null, null, null]")) step { socket.listener.onMessage(socket, text) }
        broadcast(1)
        assertEquals(4, errors.size)
        assertEquals(listOf(1), numbers)
    }

    @Test
    fun `a token expires although the clock is set back`() {
        val time = TestTimeSource()
        var now = 5_000_000L
        val token = Token(jwt("""{"exp": 5060}"""), time.markNow()) { now }
        now -= 3_600_000
        time += 59.seconds
        assertFalse(token.isExpired)
        time += 1.seconds
        assertTrue(token.isExpired)
    }

    @Test
    fun `a token expires after its lifetime, also if the clock is behind`() {
        for ((claims, expiry) in mapOf("""{"exp": 100}""" to 100_000L, """{"iat": 5000, "exp": "5060"}""" to 60_000L)) {
            var now = 0L
            val token = Token(jwt(claims)) { now }
            now = expiry - 1
            assertFalse(token.isExpired, claims)
            now = expiry
            assertTrue(token.isExpired, claims)
        }
        assertFalse(Token("opaque").isExpired)
    }

    @Test
    fun `the user of a token without a subject does not reveal it`() {
        assertEquals("jörg", Token(jwt("""{"sub": "jörg"}""")).claims["sub"].text)
        assertEquals(Token(jwt("""{"team": 1, "exp": 1}""")).fingerprint, Token(jwt("""{"team": 1, "exp": 2}""")).fingerprint)
        assertNotEquals(Token(jwt("""{"team": 1}""")).fingerprint, Token(jwt("""{"team": 2}""")).fingerprint)
        assertFalse("secret" in Token("secret").fingerprint)
    }
}
