import io.github.skeinmesh.client.SkeinClient
import kotlinx.coroutines.runBlocking
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.put

fun main(args: Array<String>): Unit = runBlocking {
    SkeinClient(url = args[0], scope = this).use { client ->
        client.connect()
        client.join("room:1").send("message", buildJsonObject { put("text", "Hello") })
    }
}
