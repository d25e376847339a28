package clients

import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import kotlinx.serialization.json.JsonElement

// This is the app's own code for the chat of docs/clients.md; see ../chat.test.mjs.

fun fetchToken(): String = System.getenv("TOKEN")

fun load() = println("loaded")

fun show(payload: JsonElement) = println(payload)

suspend fun loggedOut() = withContext(Dispatchers.IO) { readlnOrNull() }

fun main(args: Array<String>): Unit = runBlocking { chat(args[0], args[1], this) }
