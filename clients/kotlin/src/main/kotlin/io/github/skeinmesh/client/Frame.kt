package io.github.skeinmesh.client

import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonNull
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.contentOrNull
import kotlinx.serialization.json.jsonArray
import kotlinx.serialization.json.put

internal const val USER_EVENT = "skein:user"
internal const val ANOTHER_USER = "another user"
private const val MAX_DEPTH = 512
private val jsonNumber = Regex("""-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?""")

internal val emptyObject = JsonObject(emptyMap())

/** A frame of version 2 of the protocol of Phoenix. */
internal class Frame(
    val joinRef: String?,
    val ref: String?,
    val topic: String,
    val event: String,
    val payload: JsonElement = emptyObject,
    val bytes: ByteArray? = null,
    val size: Int = 0,
) {
    // These are the parts of a reply.
    val status get() = payload["status"].text
    val response get() = payload["response"] ?: JsonNull
    val reason get() = response["reason"].text ?: status.orEmpty()

    /** The edge has found a user other than that of the connection. */
    val isAboutUser
        get() = if (event == "phx_reply") status == "error" && reason.endsWith(ANOTHER_USER) else event == USER_EVENT && ref == null

    /** The edge has paced the close that follows, so the client needs no pause. */
    val announcesMove get() = topic == HEARTBEAT_TOPIC && event == "skein:move"

    fun encode() = JsonArray(listOf(joinRef, ref, topic, event).map(::JsonPrimitive) + payload).toString()

    companion object {
        private const val PUSH = 0
        private const val REPLY = 1
        private const val BROADCAST = 2

        fun decode(text: String): Frame {
            val (joinRef, ref, topic, event, payload) = Json.parseToJsonElement(text).jsonArray
            return Frame(joinRef.text, ref.text, requireNotNull(topic.text), requireNotNull(event.text), payload, size = text.length)
        }

        fun decode(data: ByteArray): Frame {
            val kind = data[0].toInt()
            val count = requireNotNull(mapOf(PUSH to 3, REPLY to 4, BROADCAST to 2)[kind]) { "a binary frame has the unknown kind $kind" }
            val starts = (1..count).runningFold(1 + count) { start, field -> start + data[field].toUByte().toInt() }
            val fields = starts.zipWithNext { start, end -> data.decodeToString(start, end) }
            if (kind == REPLY) return Frame(fields[0], fields[1], fields[2], "phx_reply", buildJsonObject { put("status", fields[3]) })
            val (topic, event) = fields.takeLast(2)
            val joinRef = fields[0].takeIf { kind == PUSH && it.isNotEmpty() }
            return Frame(joinRef, null, topic, event, JsonNull, data.copyOfRange(starts.last(), data.size), data.size)
        }
    }
}

internal operator fun JsonElement?.get(name: String): JsonElement? = (this as? JsonObject)?.get(name)

internal val JsonElement?.text: String? get() = (this as? JsonPrimitive)?.contentOrNull

internal fun String.utf8Size() = toByteArray().size

internal fun parseOrNull(text: String): JsonElement? = runCatching { Json.parseToJsonElement(text) }.getOrNull()

/** Refuses JSON for which an edge closes the connection. Each repetition would do that again, and no channel could continue. */
internal fun requireAcceptable(json: JsonElement, name: String, level: Int = 1) {
    require(json is JsonPrimitive || level <= MAX_DEPTH) { "$name must not have more than $MAX_DEPTH levels" }
    when (json) {
        is JsonObject -> json.forEach { (key, value) ->
            requireAcceptable(JsonPrimitive(key), name)
            requireAcceptable(value, name, level + 1)
        }

        is JsonArray -> json.forEach { requireAcceptable(it, name, level + 1) }

        is JsonNull -> Unit

        is JsonPrimitive -> if (json.isString) {
            require(Charsets.UTF_8.newEncoder().canEncode(json.content)) { "$name must not contain half a surrogate pair" }
        } else {
            val isNumber = jsonNumber.matches(json.content) && json.content.toDouble().isFinite()
            require(isNumber || json.content.toBooleanStrictOrNull() != null) { "$name must not contain $json, which JSON lacks" }
        }
    }
}
