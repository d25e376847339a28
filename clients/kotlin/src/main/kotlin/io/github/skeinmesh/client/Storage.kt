package io.github.skeinmesh.client

import kotlinx.coroutines.Job
import kotlinx.coroutines.SupervisorJob
import kotlinx.coroutines.async
import kotlinx.coroutines.cancel
import kotlinx.coroutines.joinAll
import kotlinx.coroutines.launch
import kotlinx.coroutines.plus
import kotlinx.coroutines.withTimeoutOrNull
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonNull
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.json.jsonPrimitive
import java.util.concurrent.TimeoutException

private const val USER_KEY = "skein:user"

/** Keeps JSON in the app's store. The writes to a key that wait become one, and a call that hangs delays no other key. */
internal class Storage(private val host: Host, private val store: Store) {
    // The calls are no children of the client. Writes must outlive it, and a call that ignores its cancellation must not keep it alive.
    private val calls = host.scope + SupervisorJob()
    private val pending = HashMap<String, () -> JsonElement?>()
    private val writers = HashMap<String, Job>()

    /** Stands in until the user is known, as after a start without a network. It is valid after [awaitLastUser]. */
    var lastUser: String? = null
        private set

    private val userRead = calls.launch {
        val stored = read(USER_KEY, missing = JsonNull) { it.jsonPrimitive }
        if (lastUser == null) lastUser = stored.text
    }

    suspend fun awaitLastUser() = userRead.join()

    fun rememberUser(user: String) {
        if (user != lastUser) write(USER_KEY) { JsonPrimitive(user) }
        lastUser = user
    }

    /** A disconnect can be a logout. Until the next user is known, messages are stored under a name that nobody has. */
    fun forgetUser() = rememberUser("unknown ${randomKey()}")

    /** Returns [missing] for a missing or damaged entry, and null if the store fails. The entry may be intact then, so do not write it. */
    suspend fun <T : Any> read(key: String, missing: T, decode: (JsonElement) -> T): T? {
        val call = calls.async {
            writers[key]?.join()
            guarded(key) {
                val text = store.read(key)
                guarded(key) { text?.let(Json::parseToJsonElement)?.let(decode) } ?: missing
            }
        }
        withTimeoutOrNull(timeout) { call.join() }
        if (call.isCompleted) return call.await()
        call.cancel()
        reportSilence(key)
        return null
    }

    /** [value] is called when the key is free, and returns null to remove the key. */
    fun write(key: String, value: () -> JsonElement?) {
        pending[key] = value
        if (key !in writers) writers[key] = calls.launch { drain(key) }
    }

    /** Waits for the last writes. It cancels those that hang, because they could overwrite the entries of the next client. */
    suspend fun close() {
        withTimeoutOrNull(timeout) { writers.values.toList().joinAll() }
        writers.keys.forEach(::reportSilence)
        calls.cancel()
    }

    /** Gives an error of [call] to the app, and returns null then. */
    suspend fun <T> guarded(key: String, call: suspend () -> T): T? =
        attempt { call() }.onFailure { host.report(StoreException(key, it)) }.getOrNull()

    // A slow write continues, so a store that recovers gets the latest value.
    private suspend fun drain(key: String) {
        while (true) {
            val value = pending.remove(key) ?: break
            val alarm = host.after(timeout) { reportSilence(key) }
            guarded(key) { store.write(key, value()?.toString()) }
            alarm.cancel()
        }
        writers -= key
    }

    private fun reportSilence(key: String) = host.report(StoreException(key, TimeoutException("no response in $timeout")))
}
