package io.github.skeinmesh.client

import kotlinx.coroutines.Job
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.launch
import kotlinx.coroutines.withTimeoutOrNull
import kotlin.time.Duration

/** Calls `onLoad` of one screen until it succeeds. */
internal class Loader(
    private val core: Core,
    private val topic: String,
    private val inbox: Inbox,
    private val onLoad: suspend () -> Unit,
    private val onChange: () -> Unit,
) {
    private val host = core.host
    private var job: Job? = null
    private var calls = 0

    /** The app lacks a part of the state, so the stored cursor must not move. */
    var isDue = false
        private set

    /** Why the latest call has failed, until one succeeds. */
    var error: LoadException? = null
        private set

    /** Replaces a load that is under way. Messages flow during the [pause]. */
    fun start(pause: Duration = Duration.ZERO) {
        stop()
        inbox.isHeld = pause == Duration.ZERO
        onChange()
        job = host.scope.launch {
            delay(pause)
            loadUntilSuccess()
            isDue = false
            error = null
            onChange()
        }
    }

    fun stop() {
        job?.cancel()
        isDue = true
        inbox.isHeld = false
    }

    // Messages flow in the pauses, because the next call brings a newer state than they do.
    private suspend fun loadUntilSuccess() {
        val backoff = Backoff()
        val patience = Patience()
        while (true) {
            core.isForeign.first { !it } // The call would carry the credentials of that user.
            val result = callAlone(patience.limit)
            if (result?.isSuccess == true) return
            fail(result?.exceptionOrNull() ?: silence(patience.limit))
            if (result == null) patience.timedOut()
            delay(backoff.next())
        }
    }

    private fun fail(cause: Throwable) {
        val failure = LoadException(topic, cause)
        error = failure
        onChange()
        host.report(failure)
    }

    /** Messages wait for this call, so it has a limit. Returns null after that. */
    private suspend fun callAlone(limit: Duration): Result<Unit>? {
        inbox.isHeld = true
        val result = withTimeoutOrNull(limit) { call() }
        inbox.isHeld = false
        return result
    }

    private suspend fun call(): Result<Unit> = attempt {
        val number = ++calls
        host.callApp {
            try {
                onLoad()
            } finally {
                // A call that blocks ignores its cancellation. If it has outlasted a newer one, it may have overwritten that state.
                host.post { if (number != calls && !isDue) start() }
            }
        }
    }
}
