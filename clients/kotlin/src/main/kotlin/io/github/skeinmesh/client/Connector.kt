package io.github.skeinmesh.client

import kotlinx.coroutines.Job
import kotlinx.coroutines.channels.Channel
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.delay
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.job
import kotlinx.coroutines.launch
import kotlinx.coroutines.plus
import kotlinx.coroutines.withTimeoutOrNull
import kotlin.time.Duration

/** Keeps a client connected from a connect of the app to its disconnect. */
internal class Connector(private val core: Core, private val endpoint: Endpoint, private val getToken: (suspend () -> String)?) {
    private val host = core.host
    private val networkBack = Channel<Unit>(Channel.CONFLATED)
    private var session: Job? = null // It stays after a disconnect, so it is null only before the first connect.
    private var tokens: Tokens? = null
    private var namedUser: String? = null
    private var subject: String? = null // of the latest token of this session that had one

    fun connect(user: String?) {
        if (core.closed || (session?.isActive == true && (user == null || user == namedUser))) return
        disconnect()
        // Messages from before the first connect belong to its user.
        if (session != null) {
            core.login = Login()
            core.storage?.forgetUser()
        }
        val scope = host.scope + Job(host.scope.coroutineContext.job)
        session = scope.coroutineContext.job
        namedUser = user
        subject = null
        tokens = getToken?.let { Tokens(host, scope, it, ::learn) }
        if (user != null || getToken == null) core.identify(user.orEmpty())
        scope.launch { stayConnected(tokens) }
    }

    fun disconnect() {
        session?.cancel()
        core.login.isOver = session != null
        tokens = null
        core.detach()
        core.state.value = ConnectionState.Closed
    }

    /** A change of the network can leave a connection that carries nothing, so an open one has to prove itself. */
    fun networkAvailable() {
        networkBack.trySend(Unit)
        tokens?.skipPause()
        val connection = core.connection ?: return
        host.scope.launch { connection.probe(timeout) }
    }

    fun refreshToken() {
        tokens?.refresh {
            networkBack.trySend(Unit)
            core.eachChannel { it.useNewToken() }
        }
    }

    private fun learn(token: Token) {
        if (subject != null && token.subject == null) return
        if (subject != null && token.subject != subject) {
            namedUser = null // The name has outlasted its user.
            core.detach()
            core.login = Login()
        }
        subject = token.subject
        if (namedUser == null && token.user != core.login.user) core.identify(token.user, isNamed = subject != null)
    }

    private suspend fun stayConnected(tokens: Tokens?) {
        val backoff = Backoff()
        while (true) {
            core.state.value = ConnectionState.Connecting
            networkBack.tryReceive()
            if (tokens != null && !tokens.prepare()) {
                pause(backoff.next(), Duration.ZERO)
                continue
            }
            val ending = serve(tokens, backoff)
            if (ending.revokesToken) tokens?.forget()
            if (ending.needsToken) tokens?.current?.refused = true
            ending.error?.let(host::report)
            pause(backoff.next(least = 0.0), ending.retryTime)
        }
    }

    private suspend fun serve(tokens: Tokens?, backoff: Backoff): Ending {
        val connection = attempt { Connection(endpoint, tokens) }.getOrElse {
            return Ending(ConnectionException("httpClient cannot open a WebSocket", cause = it))
        }
        val login = core.login
        try {
            // An edge can admit a client without a user if its token has expired during the handshake.
            if (connection.open() && login === core.login && connection.validToken?.isExpired != true) {
                networkBack.tryReceive()
                core.attach(connection)
                connection.receive(onError = host::report) { frame ->
                    backoff.reset()
                    core.receive(frame)
                }
            }
        } finally {
            if (core.connection === connection) core.detach() else connection.close()
        }
        currentCoroutineContext().ensureActive()
        if (connection.ending.tooLarge) connection.onLargestRefused()
        return connection.ending
    }

    private suspend fun pause(pause: Duration, retryTime: Duration): Unit = coroutineScope {
        core.state.value = ConnectionState.Waiting
        launch { delay(retryTime) }
        withTimeoutOrNull(pause) { networkBack.receive() }
    }
}
