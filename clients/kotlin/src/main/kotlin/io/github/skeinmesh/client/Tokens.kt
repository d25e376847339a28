package io.github.skeinmesh.client

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Deferred
import kotlinx.coroutines.Job
import kotlinx.coroutines.async
import kotlinx.coroutines.delay
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.launch
import kotlinx.coroutines.withTimeoutOrNull
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.jsonObject
import kotlin.io.encoding.Base64
import kotlin.time.Duration.Companion.seconds
import kotlin.time.TimeMark
import kotlin.time.TimeSource

private val base64 = Base64.UrlSafe.withPadding(Base64.PaddingOption.ABSENT_OPTIONAL)
private val changingClaims = setOf("exp", "iat", "nbf", "jti")

/** A token of the app. Only the server can judge one that is not a JWT. */
internal class Token(
    val text: String,
    private val received: TimeMark = TimeSource.Monotonic.markNow(),
    private val clock: () -> Long = System::currentTimeMillis,
) {
    val claims = runCatching { Json.parseToJsonElement(base64.decode(text.split('.')[1]).decodeToString()).jsonObject }.getOrNull()
    private val receivedAt = clock()

    // The clock of the device may be behind, so the time from iat counts too.
    private var lifetime = time("exp")?.let { exp -> exp - maxOf(receivedAt.toDouble(), time("iat") ?: 0.0) }

    val encoded get() = base64.encode(text.toByteArray())

    /** This tells whether two tokens mean the same. It is stored, so it must not reveal the token. */
    val fingerprint = "token ${sha256(claims?.let { JsonObject(it - changingClaims).toString() } ?: text)}"

    // Android's monotonic clock stops while the device sleeps, and the wall clock can be set back.
    val isExpired get() = lifetime?.let { it <= maxOf(clock() - receivedAt, received.elapsedNow().inWholeMilliseconds) } == true
    var hasConnected = false

    /** The next connection should have another token, but may try this one if the backend is down. */
    var refused = false

    fun expire() {
        lifetime = 0.0
    }

    private fun time(claim: String) = claims[claim].text?.toDoubleOrNull()?.times(1000)
}

/** Requests the tokens of one session, one at a time. Cancelling [scope] drops the result of a request that is under way. */
internal class Tokens(
    private val host: Host,
    private val scope: CoroutineScope,
    private val getToken: suspend () -> String,
    private val onToken: (Token) -> Unit,
) {
    var current: Token? = null
        private set
    private val patience = Patience(longest = longestRequest)
    private var request: Deferred<Boolean>? = null
    private var renewal: Job? = null
    private var freshness: Job? = null
    private val isValid get() = current?.isExpired == false

    /** Returns whether [current] can open a connection. A new token always can, because the clock of the device may be ahead. */
    suspend fun prepare(): Boolean {
        if (isValid && current?.refused == false) return true
        val running = request()
        // A token that may still work does not wait for the extra time of the request, which continues.
        if (isValid) withTimeoutOrNull(timeout) { running.join() }
        return isValid || running.await()
    }

    /** Waits until there is a better token than [used]. Channels share the requests, and a token that is less than a second old. */
    suspend fun replace(used: Token?) {
        val isBetter = isValid && (current !== used || freshness?.isActive == true)
        if (!isBetter) renew()
    }

    /** The backend may have ended the login, so only a request that begins from now on counts. */
    fun forget() {
        current = null
        request?.cancel()
        renewal?.cancel()
    }

    fun hurry() {
        patience.hurry()
        skipPause()
    }

    private fun skipPause() {
        renewal?.cancel() // Its callers begin another one.
    }

    fun refresh(then: () -> Unit) {
        scope.launch {
            request?.join() // It may have begun before the change of the rights.
            skipPause()
            renew()
            then()
        }
    }

    private suspend fun renew() {
        val old = current
        while (current === old) {
            scope.ensureActive()
            val running = renewal?.takeIf { it.isActive } ?: scope.launch {
                val backoff = Backoff()
                while (current === old && !request().await()) delay(backoff.next())
            }
            renewal = running
            running.join()
        }
    }

    private fun request(): Deferred<Boolean> {
        val running = request?.takeIf { it.isActive } ?: scope.async {
            attempt { ask() }
                .onSuccess { accept(Token(it)) }
                .onFailure { host.report(TokenException(it)) }
                .isSuccess
        }
        request = running
        return running
    }

    private suspend fun ask(): String {
        val result = patience.within { host.callApp(getToken) }.onSuccess { patience.succeeded() }
        val text = result.getOrThrow().trim() // A file or a response often ends with a line break.
        require(text.isNotEmpty()) { "the token is empty" }
        return text
    }

    private fun accept(token: Token) {
        current = token
        freshness = scope.launch { delay(1.seconds) }
        onToken(token)
    }
}
