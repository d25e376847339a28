package io.github.skeinmesh.client

import kotlinx.coroutines.Job
import kotlinx.coroutines.delay
import kotlinx.coroutines.launch
import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.jsonObject
import kotlinx.serialization.json.put

private const val CURSOR_EVENT = "skein:cursor"
private const val NOWHERE = "s:0:1" // No history has this position, so the next join reports a gap.
private const val MAX_CONNECTIONS = 8
private const val MAX_CONNECTIONS_BYTES = 1024

/** A position such as `s:1f8k:43`. */
internal class Position private constructor(val history: String, val offset: Long) {
    companion object {
        fun parse(ref: String?): Position? {
            val (_, history, offset) = ref?.split(':')?.takeIf { it.size == 3 && it[0].length == 1 } ?: return null
            return offset.toLongOrNull(radix = 36)?.let { Position(history, it) }
        }
    }
}

/** Follows the position of a channel in the history of its topic, and lets the app load what the history cannot bring. */
internal class Cursor(
    private val core: Core,
    private val topic: String,
    private var storage: Storage?,
    private val inbox: Inbox,
    private val onLoad: (suspend () -> Unit)?,
) {
    private val key = "skein:cursor:$topic"
    private var stored: JsonElement? = null // until the first join, because the user is known only then
    private var written: JsonElement? = null
    private var login = Login() // of the latest join
    private var connections = emptyList<String>()
    private var position: String? = null // of the latest message
    private var storable: String? = null // The app has everything up to this position.
    private var loading: Job? = null // until the latest call of onLoad has succeeded
    private var everyPosition = true // Old edges skip those of binary and own messages.
    private var closed = false

    suspend fun restore() {
        stored = storage?.read(key, missing = emptyObject) { it.jsonObject }?.getOrNull()
        if (stored == null) storage = null
    }

    fun forJoin(): JsonObject {
        if (stored["user"].text == core.login.user) {
            position = stored["cursor"].text
            storable = position
            connections = (stored["connections"] as? JsonArray).orEmpty().mapNotNull { it.text }
        } else if (login.user != core.login.user) {
            connections = emptyList()
        }
        stored = null
        login = core.login
        return buildJsonObject {
            put("since", position)
            put("connections", connections.toJson())
        }
    }

    fun joined(reply: JsonElement?) {
        val isGap = position == null || reply["recovered"].text != "true"
        val connection = reply["connection"].text
        position = reply["cursor"].text
        everyPosition = connection != null
        connections = (listOfNotNull(connection) + connections).distinct().take(MAX_CONNECTIONS)
        while (connections.toJson().toString().utf8Size() > MAX_CONNECTIONS_BYTES) connections = connections.dropLast(1)
        inbox.joined()
        if (isGap && onLoad != null) load(onLoad)
        save()
    }

    /** Passes a message to the app, unless it is a repetition. Returns false if earlier ones are missing. */
    fun accept(frame: Frame): Boolean {
        if (inbox.overflowed) return true
        val next = Position.parse(frame.ref)
        if (next != null) {
            val last = Position.parse(position)
            if (last?.history != next.history) {
                position = NOWHERE
                return false
            }
            if (next.offset <= last.offset) return true
            if (next.offset > last.offset + 1 && everyPosition) return false
        }
        val passed = frame.event == CURSOR_EVENT || inbox.offer(frame, after = position)
        if (passed && next != null) {
            position = frame.ref
            save()
        }
        return true
    }

    fun save() {
        if (storage == null || closed) return
        if (loading == null) storable = inbox.handledUpTo(position)
        val entry = buildJsonObject {
            put("user", login.user)
            put("cursor", storable)
            put("connections", connections.toJson())
        }
        if (entry != written) storage?.write(key) { entry }
        written = entry
    }

    fun close() {
        closed = true
        loading?.cancel()
    }

    private fun load(onLoad: suspend () -> Unit) {
        inbox.clear() // These messages are older than the state that the app will load, and must not overwrite it.
        loading?.cancel()
        loading = core.host.scope.launch {
            val backoff = Backoff()
            while (true) {
                val error = attempt { core.host.callApp(onLoad) }.exceptionOrNull() ?: break
                core.host.report(LoadException(topic, error))
                delay(backoff.next())
            }
            loading = null
            save()
        }
    }

    private fun List<String>.toJson() = JsonArray(map(::JsonPrimitive))
}
