package io.github.skeinmesh.client

import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.withContext
import java.io.File
import java.io.IOException
import java.security.MessageDigest

/**
 * Keeps strings across the end of the app.
 *
 * Calls for different keys can overlap while they suspend, but the writes to one key never do. A call that blocks delays the others.
 * A client waits for the last writes of closed clients whose store equals its own.
 */
public interface Store {
    /** Returns the value of [key], or null if there is none. If this throws or takes 10 s, the client leaves the entry alone. */
    public suspend fun read(key: String): String?

    /** Replaces the value of [key] completely or not at all. A [value] of null removes the key. */
    public suspend fun write(key: String, value: String?)
}

/**
 * A [Store] with one file for each key. On Android, Linux and macOS, a crash leaves either the old value or the new one.
 *
 * @param directory is created if it is missing. On Android, put it into `Context.noBackupFilesDir`, so that no other device restores it.
 */
public class FileStore(directory: File) : Store {
    private val directory = directory.absoluteFile.normalize()

    override suspend fun read(key: String): String? = withContext(Dispatchers.IO) { fileOf(key).takeIf(File::exists)?.readText() }

    override suspend fun write(key: String, value: String?): Unit = withContext(Dispatchers.IO) {
        val file = fileOf(key)
        if (value != null) {
            replace(file, value)
        } else if (!file.delete() && file.exists()) {
            throw IOException("cannot delete $file")
        }
    }

    override fun equals(other: Any?): Boolean = other is FileStore && other.directory == directory

    override fun hashCode(): Int = directory.hashCode()

    // Android has java.nio.file only from API level 26.
    private fun replace(file: File, value: String) {
        directory.mkdirs()
        val draft = File("$file.new")
        draft.outputStream().use { output ->
            output.write(value.toByteArray())
            output.fd.sync()
        }
        if (File.separatorChar == '\\') file.delete() // Windows does not rename onto a file that exists.
        if (!draft.renameTo(file)) throw IOException("cannot rename $draft to $file")
    }

    // Topics can be longer than file names, contain slashes, and differ only in their case.
    private fun fileOf(key: String) = File(directory, sha256(key))
}

internal fun sha256(text: String): String = MessageDigest.getInstance("SHA-256").digest(text.toByteArray()).toHexString()
