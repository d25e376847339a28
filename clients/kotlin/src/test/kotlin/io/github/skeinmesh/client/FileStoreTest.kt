package io.github.skeinmesh.client

import kotlinx.coroutines.runBlocking
import org.junit.Rule
import org.junit.Test
import org.junit.rules.TemporaryFolder
import java.io.File
import java.io.IOException
import kotlin.test.assertEquals
import kotlin.test.assertFailsWith
import kotlin.test.assertNotEquals
import kotlin.test.assertNull

class FileStoreTest {
    @get:Rule
    val folder = TemporaryFolder()

    @Test
    fun `any key keeps its latest value for the next store`(): Unit = runBlocking {
        val directory = File(folder.root, "new/skein")
        val keys = listOf("room", "Room", "../room", "ö".repeat(300))
        for (key in keys + keys) FileStore(directory).write(key, "😀 $key")
        for (key in keys) assertEquals("😀 $key", FileStore(directory).read(key))

        for (key in keys + keys) FileStore(directory).write(key, null)
        assertNull(FileStore(directory).read("room"))
        assertEquals(emptyList(), directory.list()?.toList())
    }

    @Test
    fun `a write that fails leaves the old value`(): Unit = runBlocking {
        val store = FileStore(folder.root)
        store.write("key", "old")
        File(folder.root, "${sha256("key")}.new").mkdir()
        assertFailsWith<IOException> { store.write("key", "new") }
        assertEquals("old", store.read("key"))
    }

    @Test
    fun `two stores of one directory are equal`() {
        assertEquals(FileStore(File("a").absoluteFile), FileStore(File("./b/../a/")))
        assertNotEquals(FileStore(File("a")), FileStore(File("b")))
    }

    @Test
    fun `the next client finds all messages in the directory`(): Unit = runBlocking {
        fun newClient() = SkeinClient("wss://example.com/socket", this, store = FileStore(folder.root))
        repeat(5) { number -> newClient().use { it.join("room").enqueue("message", emptyObject, key = "k$number") } }
        val restored = mutableListOf<String>()
        val last = newClient()
        last.join("room", onRestore = { restored += it.key }).enqueue("message", emptyObject).stored()
        last.closeAndJoin()
        assertEquals(List(5) { "k$it" }, restored)
    }
}
