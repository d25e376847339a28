package io.github.skeinmesh.client

import kotlinx.coroutines.Job
import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.int
import kotlinx.serialization.json.jsonArray
import kotlinx.serialization.json.jsonObject
import kotlinx.serialization.json.jsonPrimitive
import kotlinx.serialization.json.put
import java.util.TreeMap
import kotlin.time.Duration.Companion.minutes

private const val PAGE_MESSAGES = 16
private const val PAGE_SIZE = 4 shl 10
private const val MAX_PAGES = 100_000 // A damaged range must not keep the channel reading.

/**
 * Keeps the unsent messages of a topic in the store, in small pages, so that a change does not rewrite the whole queue.
 *
 * Page 0 has the key and the format in which 0.4.0 keeps all messages. A store cannot list its keys, so one more entry has the range of the
 * other pages. That range grows before a page is written, and shrinks after one is removed, so the app can end after any write.
 *
 * With [inherits], this has the keys of all users, from which an expected user only removes its own messages.
 */
internal class Archive(
    private val core: Core,
    private val storage: Storage,
    private val channel: Subscription,
    private val inherits: Boolean,
) {
    private class Page(val number: Int) {
        val entries = LinkedHashSet<Unsent>()
        var stored = emptyMap<Unsent, Author>() // what the store has, with the user of each message
        var isUncertain = false // The store may have more: a damaged message, or the result of a write that threw.
        var hasFailed = false

        fun hasRoomFor(entry: Unsent) = entries.size < PAGE_MESSAGES && entries.sumOf { it.message.size } + entry.message.size <= PAGE_SIZE
    }

    val topic = channel.topic
    private val prefix = if (inherits) SHARED_PREFIX else core.users.prefix
    private val index = core.index.takeUnless { inherits }
    private val rangeKey = "${prefix}pages:$topic"
    private val pages = TreeMap<Int, Page>()
    private val changed = HashSet<Page>()
    private val backoff = Backoff(max = 1.minutes)
    private var storedRange = IntRange.EMPTY
    private var retry: Job? = null
    private var closed = false

    /** The store still has a message that has left the queue, so the next client would send it. */
    val isStale get() = pages.values.any { !it.entries.containsAll(it.stored.keys) }

    /** Returns the messages of earlier runs. After a [StoreException] the entries may be intact, so do not use the archive then. */
    suspend fun read(): List<Unsent> {
        readPage(0) // This also waits for earlier writers of the topic.
        storedRange = storage.read(rangeKey, missing = IntRange.EMPTY, decode = ::decodeRange).getOrThrow()
        for (number in storedRange) readPage(number)
        storage.awaitLastUser()
        index?.read()
        val (own, others) = pages.values.flatMap {
            it.stored.toList()
        }.partition { (_, author) -> !inherits || core.users.inherits(author) }
        if (others.any { (_, author) -> author.known == null }) {
            val cause = IllegalStateException("messages remain under another name; if that is this user, pass it to connect")
            core.host.report(StoreException(keyOf(0), cause))
        }
        return own.map { it.first }
    }

    /** Returns whether a write of [entry] has succeeded. */
    fun has(entry: Unsent) = pages[entry.page]?.stored?.containsKey(entry) == true

    fun add(entry: Unsent) {
        val last = pages.lastEntry()?.value
        val page = last?.takeIf { it.hasRoomFor(entry) } ?: Page(if (last == null) 0 else last.number + 1)
        place(entry, page)
        save(listOf(page))
    }

    fun remove(entry: Unsent) {
        val page = pages[entry.page]?.takeIf { it.entries.remove(entry) }
        save(listOfNotNull(page)) // The index can change even if another archive has the message.
    }

    /** Writes those of [candidates] that differ from the store. */
    private fun save(candidates: Collection<Page>) {
        changed += candidates
        storage.schedule(keyOf(0), onAbort = ::failAll, ::writeChanges)
    }

    fun saveAll() = save(pages.values)

    /** Makes a last attempt. A later one could overwrite the entries of the next channel. */
    fun close() {
        closed = true
        retry?.cancel()
        saveAll()
        core.closedArchives.removeAll { !it.isStale }
        if (isStale) core.closedArchives += this
    }

    private fun keyOf(page: Int) = if (page == 0) "${prefix}unsent:$topic" else "${prefix}page:$page:$topic"

    private fun place(entry: Unsent, page: Page) {
        pages[page.number] = page
        page.entries += entry
        entry.page = page.number
    }

    private suspend fun readPage(number: Int) {
        val items = storage.read(keyOf(number), missing = JsonArray(emptyList())) { it.jsonArray }.getOrThrow()
        if (items.isEmpty()) return
        val page = pages.getOrPut(number) { Page(number) }
        page.stored = items.mapNotNull { storage.guarded(keyOf(number)) { decode(it) to Author(it) } }.toMap()
        page.isUncertain = page.stored.size < items.size
        page.stored.keys.forEach { place(it, page) }
    }

    // In this order, the index has each stored message, wherever the app ends.
    private suspend fun writeChanges() {
        val due = changed.sortedBy { it.number }
        val isListed = channel.outbox.entries.isEmpty() || index?.put(topic, channel.params) != false
        for (page in due) {
            changed -= page
            writeWhatFits(page)
            if (page.entries.isEmpty() && !page.hasFailed && page !in changed) pages -= page.number
        }
        if (pages.isEmpty() && channel.outbox.entries.isEmpty()) index?.put(topic, null)
        when {
            isListed && pages.values.none { it.hasFailed } -> {
                backoff.reset()
                writeRange()?.let(core.host::report)
            }

            !closed && retry?.isActive != true -> retry = core.host.after(backoff.next(), ::saveAll)
        }
    }

    private suspend fun writeWhatFits(page: Page) {
        val fresh = page.entries.filter { it.message.awaitsStore }
        val missing = page.entries.filter { it !in page.stored }
        val error = write(page, missing)
        val isNews = fresh.isNotEmpty() || !page.hasFailed
        page.hasFailed = error != null
        if (error == null) return
        if (isNews) core.host.report(error)
        // One message may be the cause. It must hold up neither the removals nor the other messages.
        if (missing.isNotEmpty()) write(page, emptyList())
        for (entry in fresh) entry.message.settleStored(if (missing.size == 1) error else write(page, listOf(entry)))
    }

    /** Writes the remaining messages of [page] that the store has, and [added]. */
    private suspend fun write(page: Page, added: List<Unsent>): StoreException? {
        val content = page.entries.filter { it in page.stored || it in added }
            .associateWith { if (inherits) page.stored.getValue(it) else core.users.authorOf(it.login) }
        if (content == page.stored && !page.isUncertain) return null
        if (page.number > 0 && page.number !in storedRange) writeRange()?.let { return it }
        val items = content.map { (entry, author) -> encode(entry.message, author) }
        page.isUncertain = true
        storage.put(keyOf(page.number), items.takeIf { it.isNotEmpty() }?.let(::JsonArray))?.let { return it }
        page.stored = content
        page.isUncertain = false
        added.forEach { it.message.settleStored(null) }
        return null
    }

    private suspend fun writeRange(): StoreException? {
        val range = pages.higherKey(0)?.rangeTo(pages.lastKey()) ?: IntRange.EMPTY
        if (range == storedRange) return null
        val error = storage.put(rangeKey, if (range.isEmpty()) null else JsonArray(listOf(range.first, range.last).map(::JsonPrimitive)))
        if (error == null) storedRange = range
        return error
    }

    private fun failAll(error: StoreException) = pages.values.flatMap { it.entries }.forEach { it.message.settleStored(error) }

    private fun encode(message: Outgoing, author: Author) = buildJsonObject {
        put(author)
        put("key", message.key)
        put("event", message.event)
        put("payload", message.payload)
    }

    private fun decode(stored: JsonElement): Unsent {
        val payload = requireNotNull(stored["payload"]).jsonObject
        val message = Outgoing(topic, stored["event"].text.orEmpty(), payload, stored["key"].text.orEmpty())
        message.settleStored(null)
        message.isHidden = true
        return Unsent(message, core.users.loginOf(Author(stored)))
    }

    private fun decodeRange(stored: JsonElement): IntRange {
        val (first, last) = stored.jsonArray.map { it.jsonPrimitive.int }
        require(first in 1..last && last - first < MAX_PAGES) { "$stored is not a range of pages" }
        return first..last
    }
}
