package io.github.skeinmesh.client

import kotlinx.coroutines.CompletableDeferred
import kotlinx.serialization.json.JsonElement
import java.util.concurrent.CopyOnWriteArrayList

/** Those of all clients that have not ended, because the next screen can belong to another client. */
private val handovers = CopyOnWriteArrayList<Handover>()

/**
 * The cursor of screens that have closed while their collectors were still handling messages.
 *
 * Until it ends, nothing else writes [key], so the store passes no message that a collector can still fail at.
 *
 * @property entry is what the store gets if the collectors succeed, and after the end what it has got.
 */
internal class Handover(private val store: Store, private val key: String, @Volatile var entry: JsonElement?) {
    val ended = CompletableDeferred<Unit>()

    /** A collector has not come as far as [entry] had promised. */
    @Volatile
    var hasFailed = false
        private set

    init {
        handovers += this
    }

    /** Follows the write of the entry that the collectors have [reached]. */
    fun end(reached: JsonElement?) {
        hasFailed = reached != entry
        entry = reached
        handovers -= this
        ended.complete(Unit)
    }

    companion object {
        fun find(store: Store, key: String): Handover? = handovers.find { it.store == store && it.key == key }
    }
}
