package io.github.skeinmesh.client

import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.jsonObject

/** Lists the topics that have stored messages, with the parameters of their joins. A store cannot list its keys. */
internal class Index(private val host: Host, private val storage: Storage, private val key: String) {
    private var topics: Map<String, JsonObject>? = null // null until it is read
    private var stored: Map<String, JsonObject>? = null // null after a write that threw

    /** Throws a [StoreException] if the store fails. */
    suspend fun read(): Map<String, JsonObject> {
        topics?.let { return it }
        val found = storage.read(key, missing = emptyMap()) { it.jsonObject.mapValues { (_, json) -> json.jsonObject } }
        // Another caller may have been faster, and may have changed the list since.
        return topics ?: found.getOrThrow().also {
            topics = it
            stored = it
        }
    }

    /** Adds a topic after [read], or removes it if [params] are null. Returns whether the store has the change. */
    suspend fun put(topic: String, params: JsonObject?): Boolean {
        val others = checkNotNull(topics) - topic
        topics = if (params == null) others else others + (topic to JsonObject(params - "token" - "access_token"))
        if (topics != stored) storage.schedule(key, onAbort = {}, ::write).join()
        return stored != null
    }

    private suspend fun write() {
        val latest = checkNotNull(topics)
        stored = null
        val error = storage.put(key, JsonObject(latest).takeIf { it.isNotEmpty() })
        if (error == null) stored = latest else host.report(error)
    }
}
