package io.github.skeinmesh.client

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Job
import kotlinx.coroutines.delay
import kotlinx.coroutines.launch
import kotlin.time.Duration
import kotlin.time.Duration.Companion.seconds

/** A client that is moved again within this time keeps its pause. */
private val repeatedMove = 5.seconds

/**
 * The pause that a client leaves out after an announced move. The attempt in its place is an extra: if that fails
 * early, the pause continues, so the client is never later than one that has waited.
 */
internal class SkippedPause(private val scope: CoroutineScope) {
    private var recentMove: Job? = null
    private var running: Job? = null

    /** Takes the usual pause, and returns the one that applies. */
    fun skip(pause: Duration): Duration {
        val isRepeated = recentMove?.isActive == true
        recentMove?.cancel()
        recentMove = scope.launch { delay(repeatedMove) }
        if (isRepeated) return pause

        running = scope.launch { delay(pause) }
        return Duration.ZERO
    }

    /** Follows each attempt. Returns a job that lasts for the rest of the pause, or null if nothing is left. */
    fun end(): Job? {
        val rest = running
        running = null
        return rest?.takeIf { it.isActive }
    }
}
