package io.github.skeinmesh.courier

import io.github.skeinmesh.client.SkeinClient
import io.github.skeinmesh.client.Store
import kotlinx.coroutines.*
import kotlinx.coroutines.flow.*
import kotlinx.serialization.json.*

interface Jobs {
    suspend fun fetchToken(): String
    suspend fun loadAll()
    suspend fun save(job: JsonElement)
    fun showError(error: Throwable)
}

class Courier(url: String, id: String, store: Store, scope: CoroutineScope, private val jobs: Jobs) {
    val client = SkeinClient(url, scope, jobs::fetchToken, store, expectedUser = id, onError = jobs::showError)
        .apply { connect() }
    val own = client.join("courier:$id", storeCursor = true) { jobs.loadAll() }
    private val fleet = client.join("fleet") {} // It has no state to load.

    /** Saves each job, until the client is closed. */
    suspend fun receiveJobs() = own.messages
        .onEach { if (it.event == "job") jobs.save(it.payload) }
        .retryWhen { error, attempt ->
            jobs.showError(error)
            delay(1000 * minOf(attempt + 1, 30))
            true
        }
        .collect()

    /** Returns when the backend has the report, however long that takes. */
    suspend fun delivered(job: Int, onSaved: () -> Unit) {
        val report = own.enqueue("delivered", buildJsonObject { put("job", job) })
        report.stored()
        onSaved() // The report now survives the end of the app.
        report.await()
    }

    /** Does nothing while there is no connection. */
    fun moved(lat: Double, lng: Double) = fleet.push("position", buildJsonObject { put("lat", lat); put("lng", lng) })
}
