package io.github.skeinmesh.client

import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Job
import kotlinx.coroutines.async
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.launch
import kotlinx.coroutines.withTimeout
import kotlinx.coroutines.withTimeoutOrNull
import kotlin.time.Duration
import kotlin.time.Duration.Companion.hours
import kotlin.time.Duration.Companion.seconds

/** A handshake or a token is small, and an attempt that hangs delays the return after an outage. */
internal val longestRequest = 80.seconds

/** The time limit of something that is repeated. It doubles with each timeout, until a success. */
internal class Patience(private val usual: Duration = timeout, private val longest: Duration = 1.hours) {
    var limit = usual
        private set
    val isExtended get() = limit > usual
    private var extraTime: Job? = null

    fun timedOut() {
        limit = maxOf(usual, minOf(limit * 2, longest))
    }

    fun succeeded() {
        limit = usual
    }

    /** Leaves the latest call of [within] no more than the usual time. */
    fun hurry() {
        extraTime?.cancel()
    }

    /** Cancels [block] at the limit, and counts that timeout. */
    suspend fun <T> within(block: suspend () -> T): Result<T> = coroutineScope {
        val call = async(start = CoroutineStart.UNDISPATCHED) { attempt { block() } }
        extraTime = launch(start = CoroutineStart.UNDISPATCHED) { withTimeoutOrNull(limit - usual) { call.join() } }
        extraTime?.join()
        attempt { withTimeout(usual) { call.await() } }.getOrElse {
            call.cancel()
            timedOut()
            Result.failure(it)
        }
    }
}
