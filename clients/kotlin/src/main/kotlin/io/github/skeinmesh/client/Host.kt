package io.github.skeinmesh.client

import kotlinx.coroutines.CoroutineDispatcher
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.DelicateCoroutinesApi
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.ExperimentalCoroutinesApi
import kotlinx.coroutines.Job
import kotlinx.coroutines.SupervisorJob
import kotlinx.coroutines.asExecutor
import kotlinx.coroutines.async
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.delay
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.isActive
import kotlinx.coroutines.launch
import kotlinx.coroutines.plus
import java.util.logging.Level
import java.util.logging.Logger
import kotlin.coroutines.AbstractCoroutineContextElement
import kotlin.coroutines.ContinuationInterceptor
import kotlin.coroutines.CoroutineContext
import kotlin.time.Duration

internal val logger: Logger = Logger.getLogger("Skein")

/**
 * Runs a client inside the scope of its app.
 *
 * All internal state is confined to [dispatcher], which runs one task at a time, so nothing needs a lock. The app's callbacks run on the
 * app's dispatcher, so they can neither block the client nor enter it in the middle of a change.
 */
internal class Host(parent: CoroutineScope, private val onError: (SkeinException) -> Unit) {
    private val callbacks = parent.coroutineContext[ContinuationInterceptor] ?: Dispatchers.Default

    @OptIn(ExperimentalCoroutinesApi::class)
    val dispatcher = (parent.coroutineContext[Engine]?.dispatcher ?: Dispatchers.Default.limitedParallelism(1))

    /** A store that blocks its thread must not stop the connection. */
    @OptIn(ExperimentalCoroutinesApi::class)
    val storeDispatcher = (parent.coroutineContext[Engine]?.dispatcher ?: Dispatchers.IO.limitedParallelism(1))
    val scope = parent + SupervisorJob(parent.coroutineContext[Job]) + dispatcher

    /** The thread that closes the client sets this, because the next client can begin before [dispatcher] runs again. */
    @Volatile
    var isClosing = false
    val isEnding get() = isClosing || !scope.isActive

    /** Runs [action] even if the scope has ended, so that each message gets its result. */
    fun post(action: () -> Unit) = dispatcher.asExecutor().execute(action)

    fun after(pause: Duration, action: () -> Unit): Job = scope.launch {
        delay(pause)
        action()
    }

    /** Starts [block] even if the scope has ended. */
    @OptIn(DelicateCoroutinesApi::class, ExperimentalCoroutinesApi::class)
    fun launchAlways(context: CoroutineContext = dispatcher, block: suspend () -> Unit) {
        scope.launch(context, CoroutineStart.ATOMIC) { block() }
    }

    fun notifyApp(callback: () -> Unit) = launchAlways(callbacks) { callback() }

    fun report(error: SkeinException) = notifyApp {
        runCatching { onError(error) }.onFailure { logger.log(Level.WARNING, "onError has failed for: ${error.message}", it) }
    }

    /** Unlike `withContext`, this does not let a callback that blocks delay the cancellation of its caller. */
    suspend fun <T> callApp(callback: suspend () -> T): T {
        val call = scope.async(callbacks) { callback() }
        try {
            return call.await()
        } finally {
            call.cancel()
        }
    }
}

/** In the scope of a client, this replaces its dispatcher. Tests need that for virtual time. */
internal class Engine(val dispatcher: CoroutineDispatcher) : AbstractCoroutineContextElement(Engine) {
    companion object : CoroutineContext.Key<Engine>
}

/** Catches the errors of [block], including a timeout of its own, but not the cancellation of the caller. */
internal suspend inline fun <T> attempt(block: () -> T): Result<T> = try {
    Result.success(block())
} catch (error: Throwable) {
    currentCoroutineContext().ensureActive()
    Result.failure(error)
}
