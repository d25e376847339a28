package io.github.skeinmesh.driver

import io.github.skeinmesh.client.ChannelState
import io.github.skeinmesh.client.GapException
import io.github.skeinmesh.client.Outgoing
import io.github.skeinmesh.client.RefusedException
import io.github.skeinmesh.client.RetryException
import io.github.skeinmesh.client.SendException
import io.github.skeinmesh.client.SkeinChannel
import io.github.skeinmesh.client.SkeinClient
import io.github.skeinmesh.client.Store
import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.flow.combine
import kotlinx.coroutines.flow.filter
import kotlinx.coroutines.flow.launchIn
import kotlinx.coroutines.flow.map
import kotlinx.coroutines.flow.onEach
import kotlinx.coroutines.flow.retry
import kotlinx.coroutines.launch
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonObjectBuilder
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.json.booleanOrNull
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.contentOrNull
import kotlinx.serialization.json.int
import kotlinx.serialization.json.jsonObject
import kotlinx.serialization.json.jsonPrimitive
import kotlinx.serialization.json.put
import kotlinx.serialization.json.putJsonObject
import okhttp3.Dispatcher
import okhttp3.OkHttpClient
import java.io.IOException
import java.io.PrintStream
import java.util.concurrent.ConcurrentHashMap
import java.util.concurrent.atomic.AtomicInteger
import java.util.logging.LogManager
import kotlin.system.exitProcess
import kotlin.time.Duration.Companion.milliseconds

// The driver of clients/kotlin; see ../README.md. Run it with .ci/kotlin driver.

private typealias Fields = Map<String, JsonElement>

private val output = PrintStream(System.out, true, "UTF-8")
private val requests = ConcurrentHashMap<Int, CompletableDeferred<String>>()
private val lastRequest = AtomicInteger()

// Each open WebSocket counts as a request, and the suite has more than the 64 that OkHttp allows by default.
private val httpClient = OkHttpClient.Builder().dispatcher(Dispatcher().apply { maxRequests = 1000 }).build()

// Unconfined collectors see each value of a StateFlow, so that no join goes unreported.
private val scope = CoroutineScope(Dispatchers.Unconfined)

private fun JsonObject.string(name: String) = getValue(name).jsonPrimitive.content

private fun JsonObject.flag(name: String) = get(name)?.jsonPrimitive?.booleanOrNull

/** Returns the fields of a command that identify a channel. Its events repeat them. */
private fun JsonObject.screen(): Fields = filterKeys { it == "topic" || it == "screen" }

private class App(private val options: JsonObject) {
    private val name = options.string("client")
    private val channels = ConcurrentHashMap<Fields, SkeinChannel>()
    private val stuck = ConcurrentHashMap<String, RetryException>()
    private val client = SkeinClient(
        url = options.string("url"),
        scope = scope,
        getToken = suspend { ask("token") }.takeIf { options.flag("tokens") != false },
        store = (options["store"] as? JsonObject)?.let(::PrintingStore),
        httpClient = httpClient,
        heartbeatInterval = options.getValue("heartbeat_ms").jsonPrimitive.int.milliseconds,
        expectedUser = options["expected_user"]?.jsonPrimitive?.contentOrNull,
        onError = {
            if (it is RetryException) stuck[it.payload.string("id")] = it
            printError(it)
            throwIfAsked()
        },
    )

    fun perform(command: JsonObject) {
        val channel by lazy { channels.getValue(command.screen()) }
        when (command.string("do")) {
            "connect" -> client.connect(command["user"]?.jsonPrimitive?.contentOrNull)
            "disconnect" -> client.disconnect()
            "refresh" -> client.refreshToken()
            "close" -> client.close()
            "device" -> if (command.string("state") == "active") client.networkAvailable()
            "join" -> join(command)
            "leave" -> if (command.flag("discard") == true) channel.leave(discard = true) else channel.leave()
            "send" -> send(channel, command.getValue("payload").jsonObject)
            "cancel" -> stuck.getValue(command.string("id")).cancel()
            "answer" -> answer(command)
        }
    }

    private fun join(command: JsonObject) {
        val screen = command.screen()
        val load: suspend () -> Unit = { ask("load", screen) }
        val onLoad = load.takeIf { command.flag("load") != false }
        val onRestore = { message: Outgoing ->
            print("restored", screen) { put("id", message.payload.string("id")) }
            report(message)
            throwIfAsked()
        }
        val topic = command.string("topic")
        val params = command.getValue("params").jsonObject
        val channel = if (command.flag("store_cursor") == true) {
            client.join(topic, params, storeCursor = true, onRestore, onLoad)
        } else {
            client.join(topic, params, onRestore = onRestore, onLoad = onLoad)
        }
        channels[screen] = channel
        scope.launch {
            channel.state.collect { state ->
                if (state is ChannelState.Joined) print("joined", screen)
                if (state is ChannelState.Closed) print("closed", screen)
            }
        }
        scope.launch {
            channel.presence.collect { list -> print("presence", screen) { put("keys", JsonArray(list.keys.map(::JsonPrimitive))) } }
        }
        combine(channel.loaded, channel.loadError) { loaded, error ->
            print("loaded", screen) {
                put("loaded", loaded)
                put("cause", error?.message)
            }
        }.launchIn(scope)
        channel.messages
            .filter { it.event == "message" }
            .map { screen + ("payload" to it.payload) }
            .onEach { fields ->
                val end = suspend { endIfLast(command, channel, fields) }
                if (command.flag("ask") == true) {
                    ask("message", fields, meanwhile = end)
                } else {
                    print("message", fields)
                    end()
                }
            }
            .retry { error ->
                printError(error)
                true
            }
            .launchIn(scope)
    }

    private suspend fun endIfLast(command: JsonObject, channel: SkeinChannel, message: Fields) {
        if ((message["payload"] as? JsonObject)?.flag("last") != true) return
        when (command["ends"]?.jsonPrimitive?.contentOrNull) {
            "leave" -> channel.leave()

            "close" -> client.closeAndJoin()

            "rejoin" -> {
                channel.leave()
                join(command)
            }
        }
    }

    private fun send(channel: SkeinChannel, payload: JsonObject) {
        try {
            val message = channel.enqueue("message", payload)
            report(message)
            if (options.flag("ask_store") != true) return
            scope.launch { runCatching { message.stored() }.onSuccess { print("stored") { put("id", payload.string("id")) } } }
        } catch (error: IllegalArgumentException) {
            printFailure(payload, error.message)
        }
    }

    private fun throwIfAsked() = check(options.flag("throwing") != true) { "a callback of the app throws" }

    private fun printError(error: Throwable) = print("error") {
        put("text", error.message)
        if (error is GapException) put("gap", error.topic)
        if (error is RefusedException) put("refusal", error.reason)
        if (error is RetryException) {
            putJsonObject("stuck") {
                put("id", error.payload.string("id"))
                put("topic", error.topic)
                put("reason", error.reason)
            }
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

    private suspend fun ask(event: String, about: Fields = emptyMap(), meanwhile: suspend () -> Unit = {}): String {
        val request = lastRequest.incrementAndGet()
        val answer = CompletableDeferred<String>()
        requests[request] = answer
        print(event, about) { put("request", request) }
        meanwhile()
        return answer.await()
    }

    private fun answer(command: JsonObject) {
        val answer = checkNotNull(requests.remove(command.getValue("request").jsonPrimitive.int))
        if ("error" in command) {
            answer.completeExceptionally(IOException(command.string("error")))
        } else {
            answer.complete(command["value"]?.jsonPrimitive?.content.orEmpty())
        }
    }

    private fun printFailure(payload: JsonObject, reason: String?) = print("failed") {
        put("id", payload.string("id"))
        put("reason", reason)
    }

    private fun print(event: String, about: Fields = emptyMap(), fields: JsonObjectBuilder.() -> Unit = {}) = output.println(
        buildJsonObject {
            put("event", event)
            put("client", name)
            about.forEach { (field, value) -> put(field, value) }
            fields()
        },
    )

    private inner class PrintingStore(content: JsonObject) : Store {
        private val values = content.mapValuesTo(HashMap()) { it.value.jsonPrimitive.contentOrNull }

        override suspend fun read(key: String) = values[key]

        override suspend fun write(key: String, value: String?) {
            val entry = mapOf("key" to JsonPrimitive(key), "value" to JsonPrimitive(value))
            if (options.flag("ask_store") == true) ask("store", entry) else print("store", entry)
            values[key] = value
        }
    }
}

fun main() {
    LogManager.getLogManager().reset() // The client logs each exception of onError, and the suite causes them.
    val apps = HashMap<String, App>()
    output.println("""{"event": "ready", "features": ["store", "presence", "app", "screens", "users", "status"]}""")
    System.`in`.bufferedReader().forEachLine { line ->
        val command = Json.parseToJsonElement(line).jsonObject
        val name = command.string("client")
        if (command.string("do") == "create") apps[name] = App(command) else apps.getValue(name).perform(command)
    }
    exitProcess(0)
}
