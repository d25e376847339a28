package io.github.skeinmesh.client

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.SupervisorJob
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.cancel
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.job
import kotlinx.coroutines.launch
import kotlinx.coroutines.plus
import kotlinx.coroutines.withContext

/** What the channels of a client share: the open connection, the user, and the store. */
internal class Core(val host: Host, store: Store?, expectedUser: String?) {
    val storage = store?.let { Storage(host, it) }
    val users = Users(storage, expectedUser)
    val index = storage?.takeIf { expectedUser != null }?.let { Index(host, it, "${users.prefix}topics") }
    val state = MutableStateFlow(ConnectionState.Closed)
    val refusal = MutableStateFlow<String?>(null)

    /** Completes after the last writes, with an error if the store does not have exactly the unsent messages. */
    val finished = CompletableDeferred<StoreException?>()

    /** Those whose last removals were still due when their channel closed. */
    val closedArchives = mutableListOf<Archive>()

    /** Another user was refused, and no connection has opened since. An outage or a disconnect does not change the cookie. */
    val isForeign = MutableStateFlow(false)

    private val channels = LinkedHashMap<String, Subscription>()

    // The end of the client does not cancel these, because a channel can store its messages only after it has read the earlier ones.
    private val starts = host.scope + SupervisorJob()

    /** Its user is always the current one, and so is the user of each queued message. */
    var connection: Connection? = null
        private set
    var closed = false
        private set

    init {
        host.launchAlways {
            try {
                awaitCancellation()
            } finally {
                withContext(NonCancellable) { finish() }
            }
        }
    }

    fun open(screen: Screen) {
        if (closed) return screen.close(null)
        channelOf(screen.topic).open(screen)
    }

    fun remove(channel: Subscription) {
        if (channels[channel.topic] === channel) channels.remove(channel.topic)
    }

    fun eachChannel(action: (Subscription) -> Unit) = channels.values.toList().forEach(action)

    fun attach(opened: Connection) {
        connection = opened
        refusal.value = null
        isForeign.value = false
        state.value = ConnectionState.Open
        eachChannel { it.joinIfDue() }
        if (index != null) host.scope.launch { sendStored(index) }
    }

    /** Ends the connection, if there is one. Channels get none of its later frames. */
    fun detach() {
        connection?.close()
        connection = null
        eachChannel { it.connectionEnded() }
    }

    fun receive(frame: Frame) {
        channels[frame.topic]?.receive(frame)
        connection?.checkCaughtUp(frame) { channels.values.any { it.isBehind } }
    }

    /** Passes on what [users] has learned. */
    fun userLearned() {
        val change = users.settle()
        eachChannel { it.userKnown(change) }
    }

    /** Follows a connection or an attempt that has ended, with the reason if an edge has refused it. */
    fun attemptEnded(refusal: String?) {
        users.attemptEnded(refusal)
        eachChannel { it.announce() }
    }

    /** Follows a channel that has another user than at its last join. Unless a guest has connected, that is only a nickname. */
    fun channelUserChanged() {
        if (users.expected != null || !users.current.isGuest) return
        users.replace(connection?.tokens?.current)
        detach()
        userLearned()
    }

    /** Returns whether the app may see a message of [author]. */
    fun mayShow(author: Login): Boolean = !users.hasEnded && users.seemsSame(author)

    /** Sends what may be sent. A message that may be too large travels alone, so that the next close can only be its own. */
    fun flush() {
        val outboxes = channels.values.map { it.outbox }
        val suspect = outboxes.find { it.hasSuspectNext }
        when {
            suspect == null -> outboxes.forEach { it.flush() }
            outboxes.all { it.isIdle } -> suspect.sendSuspect()
        }
    }

    fun shutDown() {
        closed = true
        detach()
        state.value = ConnectionState.Closed
        host.scope.cancel()
    }

    private fun channelOf(topic: String) = channels.getOrPut(topic) { Subscription(this, topic).also { starts.launch { it.start() } } }

    // The storage reports a read that fails, and the next connection repeats it.
    private suspend fun sendStored(index: Index) {
        for ((topic, params) in attempt { index.read() }.getOrNull().orEmpty()) {
            if (!closed && topic !in channels) channelOf(topic).begin(params, first = null)
        }
    }

    private suspend fun finish() {
        shutDown()
        starts.coroutineContext.job.children.forEach { it.join() }
        val ending = channels.values.toList()
        eachChannel { it.abandon() }
        storage?.close()
        ending.forEach { it.outbox.endAbandoned() }

        val incomplete = ending.find { it.outbox.hasLostMessages }?.topic ?: closedArchives.find { it.isStale }?.topic
        val cause = IllegalStateException("it has failed to save or remove an unsent message")
        finished.complete(incomplete?.takeIf { storage != null }?.let { StoreException("${users.prefix}unsent:$it", cause) })
    }
}
