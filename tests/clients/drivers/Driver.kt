package io.github.skeinmesh.driver

import io.github.skeinmesh.client.ChannelState
import io.github.skeinmesh.client.Outgoing
import io.github.skeinmesh.client.SendException
import io.github.skeinmesh.client.SkeinChannel
import io.github.skeinmesh.client.SkeinClient
import io.github.skeinmesh.client.Store
import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.launch
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonObjectBuilder
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.contentOrNull
import kotlinx.serialization.json.int
import kotlinx.serialization.json.jsonObject
import kotlinx.serialization.json.jsonPrimitive
import kotlinx.serialization.json.put
import okhttp3.Dispatcher
import okhttp3.OkHttpClient
import java.io.IOException
import java.io.PrintStream
import java.util.concurrent.ConcurrentHashMap
import java.util.concurrent.atomic.AtomicInteger
import kotlin.system.exitProcess
import kotlin.time.Duration.Companion.milliseconds

// The driver of clients/kotlin; see ../README.md. Run it with .ci/kotlin driver.

private val output = PrintStream(System.out, true, "UTF-8")
private val requests = ConcurrentHashMap<Int, CompletableDeferred<String>>()
private val lastRequest = AtomicInteger()

// Each open WebSocket counts as a request, and the suite has more than the 64 that OkHttp allows by default.
private val httpClient = OkHttpClient.Builder().dispatcher(Dispatcher().apply { maxRequests = 1000 }).build()

// Unconfined collectors see each value of a StateFlow, so that no join goes unreported.
private val scope = CoroutineScope(Dispatchers.Unconfined)

private fun JsonObject.string(name: String) = getValue(name).jsonPrimitive.content

private class App(options: JsonObject) {
    private val name = options.string("client")
    private val channels = HashMap<String, SkeinChannel>()
    private val client = SkeinClient(
        url = options.string("url"),
        scope = scope,
        getToken = { ask("token") },
        store = (options["store"] as? JsonObject)?.let(::PrintingStore),
        httpClient = httpClient,
        heartbeatInterval = options.getValue("heartbeat_ms").jsonPrimitive.int.milliseconds,
        onError = {}, // The suite causes these errors.
    )

    fun perform(command: JsonObject) {
        when (command.string("do")) {
            "connect" -> client.connect()
            "disconnect" -> client.disconnect()
            "join" -> join(command.string("topic"), command.getValue("params").jsonObject)
            "leave" -> channels.getValue(command.string("topic")).leave()
            "send" -> send(command.string("topic"), command.getValue("payload").jsonObject)
            "answer" -> answer(command)
        }
    }

    private fun join(topic: String, params: JsonObject) {
        val channel = client.join(topic, params, onRestore = ::report) { ask("load", topic) }
        channels[topic] = channel
        scope.launch {
            channel.state.collect { state ->
                if (state is ChannelState.Joined) print("joined", topic)
                if (state is ChannelState.Closed) print("closed", topic)
            }
        }
        scope.launch {
            channel.presence.collect { list -> print("presence", topic) { put("keys", JsonArray(list.keys.map(::JsonPrimitive))) } }
        }
        scope.launch {
            channel.messages.collect { if (it.event == "message") print("message", topic) { put("payload", it.payload) } }
        }
    }

    private fun send(topic: String, payload: JsonObject) {
        try {
            report(channels.getValue(topic).enqueue("message", payload))
        } catch (error: IllegalArgumentException) {
            printFailure(payload, error.message)
        }
    }

    private fun report(message: Outgoing) {
        scope.launch {
            try {
                val response = message.await()
                print("sent") {
                    put("id", message.payload.string("id"))
                    put("response", response)
                }
            } catch (error: SendException) {
                printFailure(message.payload, error.reason)
            }
        }
    }

    private suspend fun ask(event: String, topic: String? = null): String {
        val request = lastRequest.incrementAndGet()
        val answer = CompletableDeferred<String>()
        requests[request] = answer
        print(event, topic) { put("request", request) }
        return answer.await()
    }

    private fun answer(command: JsonObject) {
        val answer = checkNotNull(requests.remove(command.getValue("request").jsonPrimitive.int))
        if ("error" in
            command
        ) {
            answer.completeExceptionally(IOException(command.string("error")))
        } else {
            answer.complete(command.string("value"))
        }
    }

    private fun printFailure(payload: JsonObject, reason: String?) = print("failed") {
        put("id", payload.string("id"))
        put("reason", reason)
    }

    private fun print(event: String, topic: String? = null, fields: JsonObjectBuilder.() -> Unit = {}) = output.println(
        buildJsonObject {
            put("event", event)
            put("client", name)
            if (topic != null) put("topic", topic)
            fields()
        },
    )

    private inner class PrintingStore(content: JsonObject) : Store {
        private val values = content.mapValuesTo(HashMap()) { it.value.jsonPrimitive.contentOrNull }

        override suspend fun read(key: String) = values[key]

        override suspend fun write(key: String, value: String?) {
            values[key] = value
            print("store") {
                put("key", key)
                put("value", value)
            }
        }
    }
}

fun main() {
    val apps = HashMap<String, App>()
    output.println("""{"event": "ready", "features": ["store", "presence"]}""")
    System.`in`.bufferedReader().forEachLine { line ->
        val command = Json.parseToJsonElement(line).jsonObject
        val name = command.string("client")
        if (command.string("do") == "create") apps[name] = App(command) else apps.getValue(name).perform(command)
    }
    exitProcess(0)
}
