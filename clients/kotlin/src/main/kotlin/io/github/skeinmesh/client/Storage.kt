package io.github.skeinmesh.client

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.Job
import kotlinx.coroutines.SupervisorJob
import kotlinx.coroutines.async
import kotlinx.coroutines.cancel
import kotlinx.coroutines.job
import kotlinx.coroutines.joinAll
import kotlinx.coroutines.launch
import kotlinx.coroutines.plus
import kotlinx.coroutines.withContext
import kotlinx.coroutines.withTimeoutOrNull
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonNull
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.json.jsonPrimitive
import java.util.concurrent.CopyOnWriteArrayList

private const val USER_KEY = "skein:user"

/** Those of all clients that may still write, in the order of their creation. */
private val storages = CopyOnWriteArrayList<Storage>()

/** Keeps JSON in the app's store. The writes to a key that wait become one, and a call that hangs delays no other key. */
internal class Storage(private val host: Host, val store: Store) {
    private class Write(val onAbort: (StoreException) -> Unit, val action: suspend () -> Unit)

    // The calls are no children of the client. Writes must outlive it, and a call that ignores its cancellation must not keep it alive.
    private val calls = host.scope + SupervisorJob()
    private val pending = HashMap<String, Write>()
    private val begun = HashMap<String, Write>()
    private val writers = HashMap<String, Job>()
    private val lateWriters = CompletableDeferred<Map<String, Job>>() // They have outlived the close. Later clients read this.

    init {
        storages += this
        calls.coroutineContext.job.invokeOnCompletion { storages -= this }
    }

    /** Stands in until the user is known, as after a start without a network. It is valid after [awaitLastUser]. */
    var lastUser: String? = null
        private set

    private val userRead = calls.launch {
        val stored = read(USER_KEY, missing = JsonNull) { it.jsonPrimitive }.getOrNull()
        if (lastUser == null) lastUser = stored.text
    }

    suspend fun awaitLastUser() = userRead.join()

    fun rememberUser(user: String) {
        if (user != lastUser) write(USER_KEY, JsonPrimitive(user))
        lastUser = user
    }

    /**
     * Returns [missing] for a missing or damaged entry. After a failure of the store, the entry may be intact, so do not write it.
     *
     * [onTurn] is called when all earlier clients have closed, before the store is read.
     */
    suspend fun <T : Any> read(key: String, missing: T, onTurn: () -> Unit = {}, decode: (JsonElement) -> T): Result<T> {
        val call = calls.async {
            awaitEarlierClients(key)
            onTurn()
            writers[key]?.join()
            val text = callStore { read(key) }.getOrElse { return@async Result.failure<T>(report(key, it)) }
            Result.success(guarded(key) { text?.let(Json::parseToJsonElement)?.let(decode) } ?: missing)
        }
        withTimeoutOrNull(timeout) { call.join() }
        if (call.isCompleted) return call.await()
        call.cancel()
        return Result.failure(reportSilence(key))
    }

    fun write(key: String, value: JsonElement?) = schedule(key, onAbort = {}) { put(key, value)?.let(host::report) }

    /** Writes [value], also after the end of the client, and waits for that as long as [close] would. */
    suspend fun writeLate(key: String, value: JsonElement?) {
        val isInTime = withTimeoutOrNull(timeout) {
            if (host.isEnding) {
                writers[key]?.join()
                put(key, value)?.let(host::report)
            } else {
                write(key, value).join()
            }
            true
        }
        if (isInTime == null) reportSilence(key)
    }

    /** Runs [action] when [key] is free, instead of an action that still waits. [onAbort] is called if the client ends first. */
    fun schedule(key: String, onAbort: (StoreException) -> Unit, action: suspend () -> Unit): Job {
        pending[key] = Write(onAbort, action)
        return writers.getOrPut(key) { calls.launch { drain(key) } }
    }

    /** Writes from within an action of [schedule]. A slow write continues, so a store that recovers gets the latest value. */
    suspend fun put(key: String, value: JsonElement?): StoreException? {
        val alarm = host.after(timeout) { reportSilence(key) }
        val error = callStore { write(key, value?.toString()) }.exceptionOrNull()
        alarm.cancel()
        return error?.let { StoreException(key, it) }
    }

    /** Waits for the last writes. It cancels those that hang, because they could overwrite the entries of the next client. */
    suspend fun close() {
        withTimeoutOrNull(timeout) { writers.values.toList().joinAll() }
        for (key in writers.keys) {
            val error = reportSilence(key)
            listOfNotNull(begun[key], pending.remove(key)).forEach { it.onAbort(error) }
        }
        calls.cancel()
        lateWriters.complete(writers.toMap())
    }

    /** Gives an error of [call] to the app, and returns null then. */
    suspend fun <T> guarded(key: String, call: suspend () -> T): T? = attempt { call() }.onFailure { report(key, it) }.getOrNull()

    private suspend fun awaitEarlierClients(key: String) {
        for (other in storages.takeWhile { it !== this }) {
            if (other.store == store && other.host.isEnding) other.lateWriters.await()[key]?.join()
        }
    }

    private suspend fun <T> callStore(call: suspend Store.() -> T) = attempt { withContext(host.storeDispatcher) { store.call() } }

    private suspend fun drain(key: String) {
        awaitEarlierClients(key)
        while (true) {
            val write = pending.remove(key) ?: break
            begun[key] = write
            write.action()
        }
        begun -= key
        writers -= key
    }

    private fun report(key: String, cause: Throwable) = StoreException(key, cause).also(host::report)

    private fun reportSilence(key: String) = report(key, silence())
}
