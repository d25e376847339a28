package io.github.skeinmesh.client

import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.serialization.json.JsonObject
import kotlin.time.Duration

/** The state behind one [SkeinChannel]. The screens of a topic share a [Subscription], but each receives and loads at its own pace. */
internal class Screen(
    private val core: Core,
    val topic: String,
    val params: JsonObject,
    val storeCursor: Boolean,
    private val onRestore: (Outgoing) -> Unit,
    onLoad: (suspend () -> Unit)?,
) {
    val state = MutableStateFlow<ChannelState>(ChannelState.Waiting())
    val presence = MutableStateFlow<PresenceList>(emptyMap())
    val loaded = MutableStateFlow(false)
    val loadError = MutableStateFlow<LoadException?>(null)
    val inbox: Inbox = Inbox(core, topic, isStopped = { hasLeft || core.host.isEnding }, onProgress = ::saveCursor, onRoom = ::catchUp)
    private val loader: Loader? = onLoad?.let { Loader(core, topic, inbox, it, onChange = ::loadChanged) }
    private var unannounced = emptyList<Unsent>()
    private var hasDropped = false // what belonged to an earlier user, since the last join

    /** It is null while the screen is not open. */
    var channel: Subscription? = null

    /** The screen has been joined, or continues at a stored cursor, so it can miss messages. */
    var hasBegun = false

    /** The thread that leaves sets this, because a callback may already be on its way. */
    @Volatile
    var hasLeft = false

    val isLoading get() = loader?.isDue == true

    /** Such a screen must leave a gap, or the first load, to the next one. */
    val onlySends get() = loader == null && !inbox.hasHadCollector

    /** The edge can ask for a [pause] before the load. A screen that has nothing to show meanwhile does not wait. */
    fun joined(isGap: Boolean, hasPosition: Boolean, pause: Duration = Duration.ZERO) {
        when {
            !hasBegun -> loader?.start()

            // A topic without a history promises nothing between two joins.
            loader == null && !hasPosition -> Unit

            isGap || hasDropped -> skipGap(if (loaded.value) pause else Duration.ZERO)
        }
        hasBegun = true
        hasDropped = false
        showLoad()
    }

    /** Passes messages from before this screen to `onRestore`, as soon as they are known to be those of the current user. */
    fun announce(older: List<Unsent> = emptyList()) {
        val waiting = (older + unannounced).filterNot { it.message.result.isCompleted }
        val ready = waiting.takeWhile { core.mayShow(it.login) }
        unannounced = waiting.drop(ready.size)
        ready.forEach { it.message.isHidden = false }
        if (ready.isNotEmpty()) core.host.notifyApp { ready.forEach { restore(it.message) } }
    }

    fun userKnown(change: UserChange) {
        if (change == UserChange.Certain || (change == UserChange.Possible && loader != null)) {
            inbox.clear()
            loader?.stop()
            hasDropped = true
            loaded.value = false
        }
        inbox.wake()
        announce()
    }

    fun close(reason: String?) {
        channel = null
        loader?.stop()
        inbox.close()
        state.value = ChannelState.Closed(reason)
    }

    // The message stays in the store, so an error that ended the app would do that at each start.
    private fun restore(message: Outgoing) {
        if (!hasLeft) runCatching { onRestore(message) }.onFailure { core.host.report(RestoreException(topic, it)) }
    }

    private fun catchUp(position: String?) {
        if (position != null && channel?.rewind(position) == true) return
        skipGap()
        saveCursor()
    }

    private fun skipGap(pause: Duration = Duration.ZERO) {
        if (loader == null || channel == null) return core.host.report(GapException(topic))
        inbox.clear() // These messages are older than the state that the app will load, and must not overwrite it.
        loader.start(pause)
    }

    private fun loadChanged() {
        showLoad()
        if (!isLoading) saveCursor()
    }

    private fun showLoad() {
        loadError.value = loader?.error
        loaded.value = !isLoading
    }

    private fun saveCursor() {
        channel?.saveCursor()
    }
}
