package io.github.skeinmesh.driver.guide

import io.github.skeinmesh.client.FileStore
import io.github.skeinmesh.courier.Courier
import io.github.skeinmesh.courier.Jobs
import kotlinx.coroutines.channels.Channel
import kotlinx.coroutines.delay
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.int
import kotlinx.serialization.json.jsonObject
import kotlinx.serialization.json.jsonPrimitive
import java.io.File

/** Runs the courier of examples/courier, who sends positions and delivers each job at once. The first save fails. */
fun main(args: Array<String>): Unit = runBlocking {
    val (url, token) = args
    val open = Channel<Int>(Channel.UNLIMITED)
    var saves = 0
    val jobs = object : Jobs {
        override suspend fun fetchToken() = token

        override suspend fun loadAll() = println("loaded")

        override suspend fun save(job: JsonElement) {
            check(++saves > 1) { "the database is locked" }
            open.send(job.jsonObject.getValue("id").jsonPrimitive.int)
        }

        override fun showError(error: Throwable) = println("error: ${error.message}")
    }
    val courier = Courier(url, "van-7", FileStore(File("store")), this, jobs)
    launch { courier.receiveJobs() }
    launch {
        for (job in open) {
            courier.delivered(job) { println("saved $job") }
            println("delivered $job")
        }
    }
    while (true) {
        courier.moved(52.5, 13.4)
        delay(200)
    }
}
