package io.github.skeinmesh.client

import kotlinx.coroutines.Job
import kotlinx.coroutines.channels.Channel
import kotlinx.coroutines.delay
import kotlinx.coroutines.launch
import kotlinx.coroutines.withTimeoutOrNull
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.put
import java.io.IOException
import kotlin.time.Duration.Companion.seconds

internal const val TOKEN_EXPIRED = "token expired"
private const val TOKEN_INVALID = "token invalid"
private const val UNAUTHORIZED = "unauthorized"

// Another token can help after these errors of a join.
private val joinReasons = setOf(TOKEN_EXPIRED, TOKEN_INVALID, UNAUTHORIZED, ANOTHER_USER) +
    setOf("token required", "login required", "not allowed by token", "not allowed for this user")

/** Gives the latest token to one channel, and asks for a new one when the channel needs it. */
internal class Renewal(private val core: Core, private val channel: Subscription) {
    private val needs = Channel<Unit>(Channel.CONFLATED)
    private var job: Job? = null
    private var used: Token? = null // by the edge for this channel
    private var offered: Token? = null
    private var offerRef: String? = null
    private var inherits = false // Joins carry no token, because perhaps only the connect handler can verify it.

    /** Returns the token for the parameters of a join, or null if that of the connection will do. */
    fun tokenForJoin(connection: Connection): String? {
        used = if (inherits) connection.token else connection.tokens?.current
        return used?.takeIf { !inherits && it !== connection.validToken }?.text
    }

    /** The edge sends this event once and ends the channel soon after, so it skips the pause. */
    fun tokenExpired() {
        stop()
        need(TOKEN_EXPIRED)
    }

    fun joinRejected(reason: String) {
        if (reason !in joinReasons) return
        inherits = reason == TOKEN_INVALID
        need(reason)
    }

    fun channelFailed(reason: String?) {
        if (reason == TOKEN_EXPIRED) need(reason)
    }

    /** Sees the reply to each push of the channel. */
    fun replied(reply: Frame) {
        val isOk = reply.status == "ok"
        if (!isOk && reply.ref == offerRef) core.host.report(TokenException(IOException("${channel.topic} refuses it: ${reply.reason}")))
        when {
            reply.ref != offerRef -> if (!isOk && (reply.reason == TOKEN_EXPIRED || reply.reason == UNAUTHORIZED)) need(reply.reason)

            isOk -> {
                used = offered
                needs.tryReceive() // Earlier pushes have failed under the old token.
            }

            reply.reason in temporaryReasons -> {
                if (reply.reason == TOKEN_EXPIRED) offered?.expire()
                need(null)
            }
        }
    }

    /** Pushes the latest token, if the channel is joined. */
    fun offer() {
        val connection = core.connection?.takeIf { channel.isJoined } ?: return
        val token = connection.tokens?.current ?: return
        offered = token
        offerRef = connection.nextRef()
        connection.write(channel.frame(offerRef, "skein:token", buildJsonObject { put("token", token.text) }))
    }

    fun stop() {
        job?.cancel()
        needs.tryReceive()
    }

    private fun need(reason: String?) {
        val tokens = core.connection?.tokens ?: return
        if (reason == TOKEN_EXPIRED) used?.expire()
        needs.trySend(Unit)
        if (job?.isActive != true) job = core.host.scope.launch { renewWhileNeeded(tokens) }
    }

    // A channel that the server keeps rejecting must not flood the backend.
    private suspend fun renewWhileNeeded(tokens: Tokens) {
        var pause = 2.seconds
        while (withTimeoutOrNull(60.seconds) { needs.receive() } != null) {
            tokens.replace(used)
            needs.tryReceive()
            offer()
            delay(pause)
            pause = minOf(pause * 2, 30.seconds)
        }
    }
}
