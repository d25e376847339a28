package io.github.skeinmesh.client

import kotlinx.coroutines.channels.Channel
import kotlinx.coroutines.runBlocking
import okhttp3.Dns
import okhttp3.OkHttpClient
import org.junit.Test
import java.io.IOException
import java.net.InetAddress
import java.net.InetSocketAddress
import java.net.Proxy
import java.net.Socket
import java.net.SocketAddress
import java.util.concurrent.CountDownLatch
import java.util.concurrent.atomic.AtomicInteger
import javax.net.SocketFactory
import kotlin.test.assertEquals
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.seconds

class DialerTest {
    @Test(timeout = 300_000)
    fun `the attempt after a timeout begins with an address of the other family`(): Unit = runBlocking {
        val tried = Channel<InetAddress>(Channel.UNLIMITED)
        val lookups = AtomicInteger()
        // The addresses change, so that OkHttp 3 remembers as little about them as OkHttp 4.
        val dns = object : Dns {
            override fun lookup(hostname: String) =
                listOf("127.0.1.${lookups.incrementAndGet()}", "127.0.2.$lookups", "::1").map(InetAddress::getByName)
        }
        val http = OkHttpClient.Builder().proxy(Proxy.NO_PROXY).dns(dns).socketFactory(SilentSockets(tried)).build()
        SkeinClient("ws://skein.test/socket", this, httpClient = http) {}.use { client ->
            client.connect()
            assertEquals(listOf("127.0.1.1", "::1").map(InetAddress::getByName), List(2) { tried.receive() })
        }
    }

    @Test
    fun `the client continues if httpClient and onError throw`() = scene {
        var attempts = 0
        SkeinClient("ws://skein.test/socket", scope, httpClient = { _, _ -> error("attempt ${++attempts}") }) { throw it }.connect()
        time.pass(1.seconds)
        assertTrue(attempts > 1)
    }
}

/** Its sockets send nothing, and wait until they are closed. */
private class SilentSockets(private val tried: Channel<InetAddress>) : SocketFactory() {
    override fun createSocket() = object : Socket() {
        private val closing = CountDownLatch(1)

        override fun connect(endpoint: SocketAddress, timeout: Int) {
            tried.trySend((endpoint as InetSocketAddress).address)
            closing.await()
            throw IOException("closed")
        }

        override fun close() = closing.countDown()
    }

    override fun createSocket(host: String, port: Int) = createSocket()

    override fun createSocket(host: InetAddress, port: Int) = createSocket()

    override fun createSocket(host: String, port: Int, local: InetAddress, localPort: Int) = createSocket()

    override fun createSocket(host: InetAddress, port: Int, local: InetAddress, localPort: Int) = createSocket()
}
