package io.github.skeinmesh.client

import kotlinx.coroutines.launch
import kotlinx.coroutines.withTimeoutOrNull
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

/** Follows the position of a channel in the history of its topic, and passes each message to its [screens], of which [first] opened it. */
internal class Cursor(private val core: Core, private val topic: String, private val first: Screen?, private val screens: List<Screen>) {
    private var storage = core.storage
    private val key = "${core.users.prefix}cursor:$topic"
    private var stored: JsonElement? = null // until the first join, because the user is known only then
    private var written: JsonElement? = null
    private var login: Login? = null // of the latest successful join
    private var connections = emptyList<String>()
    private var position: String? = null // of the latest message
    private var storable: String? = null // The app has everything up to this position.
    private var overtaken: Handover? = null // The channel has begun behind messages that a collector was still handling.
    var isRestored = false
        private set

    suspend fun restore() {
        if (first?.storeCursor != false) {
            stored = readOwn()
            written = stored.takeIf { it != emptyObject }
            if (stored == emptyObject && core.users.expected != null) {
                stored = read("${SHARED_PREFIX}cursor:$topic")?.takeIf { core.users.inherits(Author(it)) } ?: emptyObject
            }
            if (stored == null) storage = null
        }
        isRestored = true
    }

    /** A user who may be the same keeps the position. The edge checks the join before it repeats a message. */
    fun forgetUser(change: UserChange) {
        if (change == UserChange.Certain) position = null
        login = null
        storable = null
        connections = emptyList()
    }

    /** The next join continues behind [earlier]. */
    fun rewind(earlier: String) {
        position = earlier
    }

    fun forJoin(): JsonObject {
        if (stored["user"] != null && core.users.isSame(core.users.loginOf(Author(stored))) == true) {
            position = stored["cursor"].text
            storable = position
            connections = (stored["connections"] as? JsonArray).orEmpty().mapNotNull { it.text }
            first?.hasBegun = position != null
        }
        stored = null
        return buildJsonObject {
            put("since", position)
            put("connections", connections.toJson())
        }
    }

    fun joined(reply: JsonElement?) {
        val isGap = position == null || reply["recovered"].text != "true"
        val hasPosition = position != null || reply["cursor"].text != null
        val connection = reply["connection"].text
        position = reply["cursor"].text
        connections = (listOfNotNull(connection) + connections).distinct().take(MAX_CONNECTIONS)
        while (connections.toJson().toString().utf8Size() > MAX_CONNECTIONS_BYTES) connections = connections.dropLast(1)
        login = core.users.current
        screens.forEach { it.joined(isGap, hasPosition, refetchDelayIn(reply)) }
        save()
    }

    /** Passes a message to the app, unless it is a repetition. Returns false if earlier ones are missing. */
    fun accept(frame: Frame): Boolean {
        val next = Position.parse(frame.ref)
        if (next != null) {
            val last = Position.parse(position)
            if (last?.history != next.history) {
                position = NOWHERE
                return false
            }
            if (next.offset <= last.offset) return true
            if (next.offset > last.offset + 1) return false
        }
        if (frame.event != CURSOR_EVENT) screens.forEach { it.inbox.offer(frame, after = position) }
        if (next != null) {
            position = frame.ref
            save()
        }
        return true
    }

    /** Stores the position of the slowest screen. If none receives, the position stays, but the connections that send still count. */
    fun save() {
        val author = storingAuthor() ?: return
        val storing = screens.filter { it.storeCursor }
        when {
            storing.all { it.onlySends } -> if (storable == null) return
            storing.none { it.isLoading } -> storable = storing.map { it.inbox.handledUpTo(position) }.minBy(::progress)
        }
        val entry = entryOf(author, storable)
        if (entry != written) storage?.write(key, entry)
        written = entry
    }

    /** Precedes the close of all screens that store the cursor. The messages that their collectors still handle count too. */
    fun handOver() {
        val storage = storage ?: return
        val author = storingAuthor() ?: return
        val storing = screens.filter { it.storeCursor }
        val busy = storing.map { it.inbox }.filter { it.isBusy }.toMutableSet()
        if (busy.isEmpty() || storing.any { it.isLoading }) return

        val latest = position
        val owner = login
        val known = connections
        val expected = storing.map { it.inbox.expectedUpTo(latest) }.minBy(::progress)
        val handover = Handover(storage.store, key, entryOf(author, expected))

        suspend fun end() {
            val reached = storing.map { it.inbox.handledUpTo(latest) }.minBy(::progress)
            val entry = entryOf(author, reached, known)
            storage.writeLate(key, entry)
            handover.end(entry)
            written = entry
            if (login === owner) storable = reached
        }
        for (inbox in busy) {
            inbox.afterCollector = {
                busy -= inbox
                if (busy.isEmpty()) end()
            }
        }
    }

    /** Returns null unless the channel may write its cursor now. */
    private fun storingAuthor(): Author? {
        val store = storage?.store ?: return null
        val mustStay = Handover.find(store, key) != null || overtaken?.hasFailed == true
        return login?.takeUnless { mustStay }?.let(core.users::authorOf)
    }

    private fun entryOf(author: Author, cursor: String?, known: List<String> = connections) = buildJsonObject {
        put(author)
        put("cursor", cursor)
        put("connections", known.toJson())
    }.takeIf { cursor != null || known.isNotEmpty() } // A topic without a history leaves no trace.

    /** Waits for the collectors of closed screens, but only for a while, because they may be waiting for this channel. */
    private suspend fun readOwn(): JsonElement? {
        val store = storage?.store ?: return null
        var running: Handover? = null
        val found = read(key) { running = Handover.find(store, key) } ?: return null
        val handover = running ?: return found
        if (withTimeoutOrNull(timeout) { handover.ended.await() } == null) {
            overtaken = handover
            core.host.scope.launch {
                handover.ended.await()
                save()
            }
        }
        return handover.entry ?: emptyObject
    }

    private suspend fun read(key: String, onTurn: () -> Unit = {}) =
        storage?.read(key, missing = emptyObject, onTurn) { it.jsonObject }?.getOrNull()

    // A position of an earlier history comes before all of the current one.
    private fun progress(of: String?): Long = Position.parse(of)?.takeIf { it.history == Position.parse(position)?.history }?.offset ?: -1

    private fun List<String>.toJson() = JsonArray(map(::JsonPrimitive))
}
