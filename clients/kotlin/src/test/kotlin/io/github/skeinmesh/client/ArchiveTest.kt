package io.github.skeinmesh.client

import kotlinx.coroutines.delay
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import org.junit.Rule
import org.junit.Test
import org.junit.rules.TemporaryFolder
import java.io.File
import kotlin.random.Random
import kotlin.test.assertEquals
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.minutes

class ArchiveTest {
    @get:Rule
    val folder = TemporaryFolder()
    private val store = MemoryStore()

    private fun text(size: Int) = json("""{"text": "${"x".repeat(size)}"}""")

    /** Returns the keys of the messages that the next run would find if the app ended now. */
    private fun survivors(): List<String> = buildList {
        scene(MemoryStore().apply { values += store.values }) {
            client.connect("ada")
            step { client.join("room", onRestore = { add(it.key) }) }
        }
    }

    private fun watched(before: suspend (value: String) -> Unit) = object : Store by store {
        override suspend fun write(key: String, value: String?) {
            before(value.orEmpty())
            store.write(key, value)
        }
    }

    @Test
    fun `filling and draining a queue writes a small multiple of its size`() {
        var written = 0
        scene(watched { written += it.length }) {
            val room = room().also(::collect)
            repeat(1000) { step { room.enqueue("message", text(200)) } }
            val size = store.values.values.sumOf { it.length }
            repeat(1000) { reply(socket.all("message")[it]) }
            assertTrue(written < 16 * size, "$written bytes for a queue of $size")
            assertEquals(setOf("skein:user", "skein:cursor:room"), store.values.keys)
        }
    }

    @Test
    fun `a message that does not fit affects no other, and takes its place when there is room`() {
        var limit = 1000
        scene(watched { check(it.length < limit) }) {
            val room = room()
            step { listOf(1, 2000, 2, 9000, 3).forEach { room.enqueue("message", text(it), key = "$it") } }
            assertEquals(listOf("1", "2", "3"), survivors())
            reply(socket.all("message").first())
            time.pass(10.minutes)
            assertEquals(listOf("2", "3"), survivors())
            assertEquals(2, errors.size)
            limit = 10_000
            time.pass(1.minutes)
            assertEquals(listOf("2000", "2", "9000", "3"), survivors())
        }
    }

    @Test
    fun `a confirmed message survives the end of the app at any time, with a slow store that fails at random`() = repeat(30) { seed ->
        val random = Random(seed)
        var failures = 0.2
        store.values.clear()
        store.beforeWrite = {
            delay(random.nextLong(20))
            check(random.nextDouble() >= failures)
        }
        scene(store) {
            val room = room()
            val queue = mutableListOf<Outgoing>()
            val confirmed = mutableSetOf<Outgoing>()
            repeat(60) { number ->
                val message = room.enqueue("message", text(listOf(1, 1, 1500, 5000).random(random)), key = "$number")
                queue += message
                scope.launch { runCatching { message.stored() }.onSuccess { confirmed += message } }
                while (queue.isNotEmpty() && random.nextBoolean()) queue.removeAt(random.nextInt(queue.size)).cancel()
                time.pass(random.nextInt(20).milliseconds)
                val found = survivors()
                assertEquals(found.distinct().sortedBy(String::toInt), found, "seed $seed")
                assertTrue(queue.all { it !in confirmed || it.key in found }, "seed $seed")
            }
            failures = 0.0
            time.pass(2.minutes)
            assertEquals(queue.map { it.key }, survivors(), "seed $seed")
        }
    }

    // The chat in the README of 0.4.0 wrote these files. It received three messages, lost its network, and was killed after 40 lines.
    @Test
    fun `the files of the first release open whole`() = listOf(null, "ada").forEach { opensWhole("0.4.0", it) }

    // The FileStore of 0.5.0 wrote these for the same messages, in a Scene.
    @Test
    fun `the files of the second release open whole`() = listOf(null, "ada").forEach { opensWhole("0.5.0", it) }

    // These releases wrote the same messages with expectedUser.
    @Test
    fun `the files of an expected user open whole, without a screen`() = listOf("0.6.0", "0.7.0").forEach { release ->
        scene(releasedStore(release, folder.newFolder()), "ada") {
            connect(known = "ada")
            assertEquals("2", join.payload["page"].text)
            accept()
            repeat(40) { reply(socket.all("message")[it]) }
            assertEquals((1..40).map { "line $it \"ö\" 😀" }, socket.all("message").map { it.payload["text"].text })
            step { client.join("room:lobby", storeCursor = true) }
            assertEquals(3L, Position.parse(join.payload["_skein"]["since"].text)?.offset)
            assertEquals(emptyList(), errors)
        }
    }

    private fun releasedStore(release: String, directory: File): Store {
        File(checkNotNull(javaClass.getResource("/store-$release")).toURI()).copyRecursively(directory)
        val files = FileStore(directory)
        return object : Store {
            override suspend fun read(key: String) = runBlocking { files.read(key) }

            override suspend fun write(key: String, value: String?) = runBlocking { files.write(key, value) }
        }
    }

    private fun opensWhole(release: String, expectedUser: String?) {
        val directory = folder.newFolder()
        val atOnce = releasedStore(release, directory)
        scene(atOnce, expectedUser) { step { client.join("room:lobby").enqueue("message", text(1)) } }
        scene(atOnce, expectedUser) {
            client.join("room:lobby", storeCursor = true)
            connect(known = "ada")
            assertEquals(3L, Position.parse(join.payload["_skein"]["since"].text)?.offset)
            accept()
            repeat(41) { reply(socket.all("message")[it]) }
            assertEquals((1..40).map { "line $it \"ö\" 😀" } + "x", socket.all("message").map { it.payload["text"].text })
            assertEquals(emptyList(), errors)
        }
        val keys = listOfNotNull("skein:user", "skein:cursor:room:lobby", expectedUser?.let { "skein:user:$it:cursor:room:lobby" })
        assertEquals(keys.map(::sha256).toSet(), directory.list()?.toSet())
    }
}
