package io.github.skeinmesh.client

import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.channels.Channel
import kotlinx.coroutines.channels.consumeEach
import kotlinx.coroutines.sync.Mutex
import kotlinx.coroutines.sync.withLock
import kotlinx.coroutines.withContext
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.json.jsonPrimitive

private const val USER_KEY = "skein:user"

/** Keeps JSON in the app's store. It makes one call at a time, and the writes to a key that wait become one. */
internal class Storage(private val host: Host, private val store: Store) {
    private val pending = LinkedHashMap<String, () -> JsonElement?>()
    private val due = Channel<Unit>(Channel.CONFLATED)
    private val turn = Mutex()
    private var userKnown = false

    /** Stands in until the user is known, as after a start without a network. */
    var lastUser: String? = null
        private set

    /** Writes until it is cancelled. Call [flush] afterwards. */
    suspend fun run() {
        val stored = read(USER_KEY) { it.jsonPrimitive.content }
        if (!userKnown) lastUser = stored
        due.consumeEach { flush() }
    }

    fun rememberUser(user: String) {
        if (user != lastUser) write(USER_KEY) { JsonPrimitive(user) }
        lastUser = user
        userKnown = true
    }

    /** Returns null for an entry that is missing or damaged. */
    suspend fun <T> read(key: String, decode: (JsonElement) -> T): T? = turn.withLock {
        guarded(key) {
            val unwritten = pending[key]
            (if (unwritten != null) unwritten() else store.read(key)?.let(Json::parseToJsonElement))?.let(decode)
        }
    }

    /** [value] is called when the store is free, and returns null to remove the key. */
    fun write(key: String, value: () -> JsonElement?) {
        pending[key] = value
        due.trySend(Unit)
    }

    suspend fun flush(): Unit = withContext(NonCancellable) {
        while (pending.isNotEmpty()) turn.withLock { writeOldest() }
    }

    private suspend fun writeOldest() {
        val key = pending.keys.firstOrNull() ?: return
        val text = pending.remove(key)?.invoke()?.toString()
        guarded(key) { store.write(key, text) }
    }

    private suspend fun <T> guarded(key: String, call: suspend () -> T): T? =
        attempt { call() }.onFailure { host.report(StoreException(key, it)) }.getOrNull()
}
