package io.github.skeinmesh.client

import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonObject

private const val MAX_EARLY = 256 // A topic without a presence list never gets a state.

/** The presence list of a channel, as Phoenix defines it. */
internal class Presence {
    val list = MutableStateFlow<Map<String, List<JsonObject>>>(emptyMap())
    private var early: MutableList<JsonElement>? = mutableListOf() // the diffs before the state of this join

    fun expectState() {
        early = mutableListOf()
    }

    /** Returns whether [frame] is of no further interest to the app. */
    fun consumes(frame: Frame): Boolean {
        val diffs = early
        when (frame.event) {
            "presence_state" -> {
                list.value = diffs.orEmpty().fold(entries(frame.payload), ::apply)
                early = null
            }

            "presence_diff" -> if (diffs == null) {
                list.value = apply(list.value, frame.payload)
            } else {
                if (diffs.size == MAX_EARLY) diffs.removeAt(0)
                diffs += frame.payload
            }

            else -> {
                if (frame.event == "presence_count") list.value = emptyMap() // The list has become too large, and gets no more diffs.
                return false
            }
        }
        return true
    }

    private fun apply(old: Map<String, List<JsonObject>>, diff: JsonElement) = buildMap {
        putAll(old)
        for ((key, metas) in entries(diff["joins"])) this[key] = this[key].orEmpty().without(metas) + metas
        for ((key, metas) in entries(diff["leaves"])) {
            val rest = this[key].orEmpty().without(metas)
            if (rest.isEmpty()) remove(key) else this[key] = rest
        }
    }

    private fun entries(json: JsonElement?): Map<String, List<JsonObject>> =
        (json as? JsonObject).orEmpty().mapValues { (_, entry) -> (entry["metas"] as? JsonArray).orEmpty().filterIsInstance<JsonObject>() }

    private fun List<JsonObject>.without(others: List<JsonObject>) = filter { meta -> others.none { it["phx_ref"] == meta["phx_ref"] } }
}
