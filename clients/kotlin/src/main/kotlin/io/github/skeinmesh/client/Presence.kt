package io.github.skeinmesh.client

import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonObject

private const val MAX_EARLY = 256 // A topic without a presence list never gets a state.

internal typealias PresenceList = Map<String, List<JsonObject>>

/** The presence list of a channel, as Phoenix defines it. */
internal class Presence(private val onChange: (PresenceList) -> Unit) {
    var list: PresenceList = emptyMap()
        set(value) {
            field = value
            onChange(value)
        }
    private var early: MutableList<JsonElement>? = mutableListOf() // the diffs before the state of this join

    fun expectState() {
        early = mutableListOf()
    }

    /** Returns whether [frame] is of no further interest to the app. */
    fun consumes(frame: Frame): Boolean {
        val diffs = early
        when (frame.event) {
            "presence_state" -> {
                list = diffs.orEmpty().fold(entries(frame.payload), ::apply)
                early = null
            }

            "presence_diff" -> if (diffs == null) {
                list = apply(list, frame.payload)
            } else {
                if (diffs.size == MAX_EARLY) diffs.removeAt(0)
                diffs += frame.payload
            }

            else -> {
                if (frame.event == "presence_count") list = emptyMap() // The list has become too large, and gets no more diffs.
                return false
            }
        }
        return true
    }

    private fun apply(old: PresenceList, diff: JsonElement) = buildMap {
        putAll(old)
        for ((key, metas) in entries(diff["joins"])) this[key] = this[key].orEmpty().without(metas) + metas
        for ((key, metas) in entries(diff["leaves"])) {
            val rest = this[key].orEmpty().without(metas)
            if (rest.isEmpty()) remove(key) else this[key] = rest
        }
    }

    private fun entries(json: JsonElement?): PresenceList =
        (json as? JsonObject).orEmpty().mapValues { (_, entry) -> (entry["metas"] as? JsonArray).orEmpty().filterIsInstance<JsonObject>() }

    private fun List<JsonObject>.without(others: List<JsonObject>) = filter { meta -> others.none { it["phx_ref"] == meta["phx_ref"] } }
}
