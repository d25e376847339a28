package io.github.skeinmesh.client

import kotlinx.coroutines.Job
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.SupervisorJob
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.cancel
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.job
import kotlinx.coroutines.launch
import kotlinx.coroutines.plus
import kotlinx.coroutines.withContext
import java.util.concurrent.ConcurrentHashMap
import java.util.concurrent.ConcurrentMap

/** The time from a connect of the app to its disconnect, or to a change of the user. [user] is null until it is known. */
internal class Login(var user: String? = null) {
    /** The app has disconnected, so another user may have the device by now. */
    var isOver = false

    /** Without a name or a subject, [user] only stands for a token. */
    var isNamed = true
}

/** How the user of a login compares with that of the previous one. */
internal enum class UserChange { None, Possible, Certain }

/** What the channels of a client share: the open connection, the user, and the store. */
internal class Core(val host: Host, store: Store?, val sharesChannels: Boolean) {
    val storage = store?.let { Storage(host, it) }
    val state = MutableStateFlow(ConnectionState.Closed)
    val finished = Job()

    /** Without shared channels, other threads use this, so that a second join of a topic can fail at once. */
    val topics: ConcurrentMap<String, Screen> = ConcurrentHashMap()

    private val channels = LinkedHashMap<String, Subscription>()

    // The end of the client does not cancel these, because a channel can store its messages only after it has read the earlier ones.
    private val starts = host.scope + SupervisorJob()

    /** Its user is always that of [login], and so is the user of each queued message. */
    var connection: Connection? = null
        private set
    var login = Login()
    private var identified: Login? = null // the latest one whose user became known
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
        val channel = channels.getOrPut(screen.topic) { Subscription(this, screen.topic).also { starts.launch { it.start() } } }
        channel.open(screen)
    }

    fun remove(channel: Subscription) {
        if (channels[channel.topic] === channel) channels.remove(channel.topic)
    }

    fun eachChannel(action: (Subscription) -> Unit) = channels.values.toList().forEach(action)

    fun attach(opened: Connection) {
        connection = opened
        state.value = ConnectionState.Open
        eachChannel { it.joinIfDue() }
    }

    /** Ends the connection, if there is one. Channels get none of its later frames. */
    fun detach() {
        connection?.close()
        connection = null
        eachChannel { it.connectionEnded() }
    }

    fun receive(frame: Frame) {
        channels[frame.topic]?.receive(frame)
    }

    /** Makes [user] the user of the current login. */
    fun identify(user: String, isNamed: Boolean = true) {
        login.isNamed = isNamed
        login.user = user
        storage?.rememberUser(user)
        val previous = identified ?: login
        val change = when {
            previous.user == user -> UserChange.None
            previous.isNamed || isNamed -> UserChange.Certain
            else -> UserChange.Possible
        }
        identified = login
        eachChannel { it.userKnown(change) }
    }

    /** Returns whether the app may see a message of [author]. */
    fun mayShow(author: Login): Boolean {
        // As in 0.4.0, an app can read a store without connecting, but only one on which nobody has logged in.
        val isUnclaimed = storage != null && storage.lastUser == null && state.value == ConnectionState.Closed
        return !login.isOver && (author === login || (isUnclaimed && !sharesChannels))
    }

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

    private suspend fun finish() {
        shutDown()
        starts.coroutineContext.job.children.forEach { it.join() }
        eachChannel { it.abandon() }
        storage?.close()
        finished.complete()
    }
}
