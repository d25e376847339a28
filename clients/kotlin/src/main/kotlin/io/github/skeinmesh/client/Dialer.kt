package io.github.skeinmesh.client

import okhttp3.Dns
import okhttp3.OkHttpClient
import okhttp3.Request
import okhttp3.WebSocket
import okhttp3.WebSocketListener
import java.net.InetAddress
import java.util.Collections
import java.util.concurrent.TimeUnit
import java.util.concurrent.atomic.AtomicInteger

/**
 * Opens WebSockets, and begins with the next address of the host after an attempt without a response.
 * OkHttp 4 would spend the whole time of each attempt on the first address.
 */
internal class Dialer(factory: WebSocket.Factory) {
    private val skipped = AtomicInteger()

    // A copy of a subclass would lose its overrides.
    private val client = (factory as? OkHttpClient)?.takeIf { it.javaClass == OkHttpClient::class.java }

    // The fixed limits of OkHttp would end each slow handshake or upload. The connection has its own, which grow.
    private val sockets = client?.let {
        val builder = it.newBuilder().readTimeout(0, TimeUnit.SECONDS).writeTimeout(0, TimeUnit.SECONDS)
        builder.dns(Rotation(OkHttpVersions.dns(it))).build()
    } ?: factory

    fun dial(request: Request, listener: WebSocketListener): WebSocket = sockets.newWebSocket(request, listener)

    fun skipAddress() {
        skipped.incrementAndGet()
    }

    private inner class Rotation(private val dns: Dns) : Dns {
        override fun lookup(hostname: String): List<InetAddress> {
            // IPv6 and IPv4 take turns, because a broken network usually drops one of them completely.
            val families = dns.lookup(hostname).groupBy { it.javaClass }.values
            val addresses = families.flatMap { it.withIndex() }.sortedBy { it.index }.mapTo(ArrayList()) { it.value }
            Collections.rotate(addresses, -skipped.get())
            return addresses
        }
    }
}
