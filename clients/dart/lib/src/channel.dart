import 'dart:async';
import 'dart:convert';

import 'archive.dart';
import 'backoff.dart';
import 'client.dart';
import 'exceptions.dart';
import 'frame.dart';
import 'outbox.dart';
import 'outgoing.dart';
import 'patience.dart';
import 'position.dart';
import 'presence.dart';
import 'renewal.dart';
import 'screen.dart';
import 'states.dart';
import 'users.dart';

/// Owns the join of a topic, and passes each event to its parts and screens.
final class Channel {
  Channel(this._client, this.topic, this._params) {
    _renewal = Renewal(_client.connection, push);
    outbox = Outbox(
      _client.sizeGuard,
      transmit: (message, suffix) =>
          _write(message.event, message.json, suffix: suffix, source: message),
      onChange: () {
        _archive.saveMessages();
        if (_screens.isEmpty) scheduleMicrotask(_leaveIfIdle);
      },
      onStuck: (message, reason) => _client.report(
        RetryException(topic, reason, message),
        StackTrace.empty,
      ),
    );
    _archive = Archive(
      _client.store,
      _client.users,
      topic,
      outbox,
      index: _client.index,
      params: () => _params,
      onHandoverEnd: () {
        saveCursor();
        if (_handoverLimit != null) join();
      },
      onError: _client.report,
    );
    userLearned();
    restored = _restore();
  }

  final String topic;
  late final Outbox outbox;

  /// Completes when the store has been read.
  late final Future<void> restored;

  final Client _client;
  late final Renewal _renewal;
  late final Archive _archive;
  late final _position = Position(onMissing: _rejoin);
  final _screens = <Screen>{};
  final _presence = Presence();
  final _backoff = Backoff();
  final _patience = Patience();

  ChannelState _state = const ChannelWaiting();
  var _login = Login(); // The position and the screens have this user's data.
  String? _joinedAs; // The user whom the edge has named for this channel only.
  bool _discardsStored = false;
  List<QueuedMessage> _suspended = const []; // They wait for the last writes.
  Timer? _handoverLimit; // The join waits for the listener of a closed screen.

  // These come from the first screen.
  String _params;
  bool _needsPosition = true;
  bool _usesBookmark = true;

  String? _joinRef; // That of the latest join.
  bool _hasReply = false; // A join on this connection has one.

  bool get isBehind => !_hasReply || outbox.hasBacklog;

  PresenceList get presence => _presence.list;

  bool get mayDeliver => _client.users.isSame(_login) ?? false;

  Iterable<Screen> get _storing =>
      _screens.where((screen) => screen.storeCursor);

  /// Adds a screen, whose [params] are JSON.
  void add(Screen screen, {required String params, required String? since}) {
    _screens.add(screen);
    if (_screens.length == 1) {
      _params = params;
      _needsPosition = true;
      _usesBookmark = screen.storeCursor;
      _archive.hasOvertaken = false;
      screen.inbox.restore(since);
      if (_state is! ChannelWaiting) {
        _enter(const ChannelWaiting()); // It has stayed only to send.
        join();
      }
    } else if (params != '{}' && params != _params) {
      _client.report(
        StateError(
          '"$topic" keeps the params of its first join; leave it to change them',
        ),
        StackTrace.current,
      );
    }
    screen.enter(_state);
    if (_archive.isRead) screen.announce();
    _load(screen);
  }

  void remove(Screen screen) {
    final isLastToStore = _storing.singleOrNull == screen;
    if (isLastToStore) _handOver();
    screen.enter(const ChannelClosed());
    _screens.remove(screen);
    saveCursor();
    _leaveIfIdle();
  }

  /// Brings a screen the messages after [position], or else lets it load.
  void catchUp(Screen screen, String? position) {
    if (_screens.length == 1) {
      _position.latest = position;
      _rejoin();
    } else {
      screen.inbox.clear(); // A replay would disturb the other screens.
      _load(screen);
    }
  }

  /// Stores the cursor of the slowest screen, once each of them has one.
  void saveCursor() {
    final cursors = [
      for (final screen in _storing) screen.cursor,
      // A channel that only sends still adds connections to the stored cursor.
      if (_screens.isEmpty && _usesBookmark) ?_archive.bookmark?.cursor,
    ];
    if (cursors.isEmpty || _needsPosition) return;
    _archive.saveCursor(_login, (
      cursor: cursors.reduce(Position.earlier) ?? _archive.bookmark?.cursor,
      connections: _position.connections,
    ));
  }

  void discard() {
    _discardsStored = true;
    outbox.failAll(const ChannelClosedException());
  }

  /// Returns the ref of the push, or `null` if the channel is not joined.
  String? push(String event, String payload) =>
      _state is ChannelJoined ? _write(event, payload) : null;

  void leave() {
    if (_state is ChannelClosed) return;
    if (_joinRef != null) _write('phx_leave', '{}');
    _close();
  }

  /// Closes the channel, but leaves its unsent messages in the store.
  void suspend() {
    _handOver();
    _archive.close();
    if (_client.store.isOpen) _suspended = outbox.takeAll();
    _close();
  }

  /// Follows [suspend] and the last writes, which decide about each message.
  ///
  /// Returns whether the store has all of them.
  bool endSuspended() {
    final stored = _archive.storedMessages;
    for (final message in _suspended) {
      message.completeError(
        stored.contains(message)
            ? const ClientClosedException()
            : const ChannelClosedException(),
      );
    }
    return stored.containsAll(_suspended);
  }

  /// Joins now, if the channel waits and there is a connection.
  void join() {
    if (_state is! ChannelWaiting ||
        !_archive.isRead ||
        !_client.connection.isOpen) {
      return;
    }
    _backoff.cancel();
    if (_awaitsListener) {
      // The listener may be waiting for this join.
      _handoverLimit ??= Timer(patience, () {
        _handoverLimit = null;
        _archive.hasOvertaken = true;
        join();
      });
      return;
    }
    _endWait();
    if (_needsPosition) _findPosition();
    final params = {
      ...jsonDecode(_params) as Map<String, Object?>,
      'token': ?_renewal.tokenForJoin(),
      '_skein': _position.joinParams,
    };
    final ref = _joinRef = _client.connection.nextRef();
    _client.connection.write(ref, ref, topic, 'phx_join', jsonEncode(params));
    _enter(const ChannelJoining());
    final limit = _patience.limit;
    _patience.start(() {
      _client.report(
        TimeoutException('The join of "$topic" has no reply', limit),
        StackTrace.empty,
      );
      _write('phx_leave', '{}');
      _joinRef = null; // The phx_close of this leave must not end the channel.
      _pause();
    });
  }

  void connectionEnded() {
    _hasReply = false;
    _joinRef = null;
    _backoff.cancel();
    _renewal.interrupt();
    if (_state is! ChannelWaiting) _enter(const ChannelWaiting());
  }

  /// Follows news about the user of the client.
  void userLearned() {
    final users = _client.users;
    final current = users.current;
    if (!_login.isBlank && users.isSame(_login) == false) _forgetUser();
    // Data stays with its earlier login until an edge has confirmed the user.
    if (current.isAdmitted || _login.isBlank) {
      if (!users.hasEnded) _login = current;
    }
    for (final message in [...outbox.messages]) {
      if (users.isSame(message.login) == false) {
        outbox.fail(message, const UserChangedException());
      } else if (current.isAdmitted) {
        message.login = current;
      }
    }
    if (outbox.messages.isNotEmpty) _archive.saveMessages();
    for (final screen in _screens) {
      if (_archive.isRead) screen.announce();
      screen.inbox.wake();
    }
  }

  /// Uses a token with new rights at once.
  void tokenRefreshed() {
    _renewal.pushToken();
    _backoff.skip();
  }

  void receive(Frame frame) {
    if (_joinRef == null || (frame.joinRef ?? _joinRef) != _joinRef) return;
    switch (frame.event) {
      case 'phx_close':
        _close(frame.payload.member<String>('reason'));
      case 'phx_error':
        final reason = frame.payload.member<String>('reason');
        outbox.joinFailed(reason ?? 'channel failed');
        _renewal.channelFailed(reason);
        if (_state is! ChannelWaiting) _pause(frame.payload);
      case 'phx_reply' when _state is ChannelJoining && frame.ref == _joinRef:
        _joinReplied(Reply(frame.payload));
      case 'skein:user' when frame.isAboutUser:
        final before = _joinedAs;
        _joinedAs = frame.payload.member<String>('user');
        if (before != null && before != _joinedAs) _client.channelUserChanged();
      case _ when _state is! ChannelJoined:
        break; // The next join repeats the messages among these frames.
      case 'phx_reply':
        _pushReplied(frame.ref ?? '', Reply(frame.payload));
      case _ when Position.isIn(frame):
        _deliver(frame); // A backend can publish the events below too.
      case 'skein:token_expired':
        _renewal.tokenExpired();
      case 'presence_state':
        _presence.applyState(frame.payload);
        _presenceChanged();
      case 'presence_diff':
        if (_presence.applyDiff(frame.payload)) _presenceChanged();
      case 'presence_count':
        // The list has become too large, so no diff will correct it any more.
        _presence.clear();
        _presenceChanged();
        _deliver(frame);
      default:
        _deliver(frame);
    }
  }

  void _deliver(Frame frame) {
    if (!_position.advance(frame.ref)) return;
    final message = frame.event == 'skein:cursor' ? null : frame;
    for (final screen in _screens) {
      screen.inbox.add(_position.latest, message);
    }
  }

  void _presenceChanged() {
    for (final screen in _screens) {
      screen.presenceChanged();
    }
  }

  Future<void> _restore() async {
    final messages = await _archive.read();
    for (final message in messages) {
      // An app that only shows the message need not wait for its result.
      message.response.onError<Object>((error, stackTrace) {
        final isKnown = message.isAnnounced || error is CanceledException;
        if (!isKnown) _client.report(error, stackTrace);
        return null;
      }).ignore();
      if (_discardsStored) outbox.fail(message, const ChannelClosedException());
    }
    for (final screen in _screens) {
      screen.announce(messages);
    }
    userLearned();
    _leaveIfIdle();
    join();
  }

  bool get _awaitsListener {
    final needsBookmark = _needsPosition && _usesBookmark;
    return needsBookmark && _archive.awaitsListener && !_archive.hasOvertaken;
  }

  void _endWait() {
    _handoverLimit?.cancel();
    _handoverLimit = null;
  }

  /// Precedes the close of all screens that store the cursor. The messages that
  /// their listeners still handle count too.
  void _handOver() {
    final inboxes = [for (final screen in _storing) screen.inbox];
    if (_needsPosition || !inboxes.any((inbox) => inbox.isBusy)) return;
    final stored = _archive.bookmark?.cursor;
    final connections = _position.connections;
    Bookmark slowest(Iterable<String?> cursors) => (
      cursor: cursors.reduce(Position.earlier) ?? stored,
      connections: connections,
    );
    _archive.handOver(
      _login,
      slowest(inboxes.map((inbox) => inbox.expectedCursor)),
      Future.wait(
        inboxes.map((inbox) => inbox.ended.then((_) => inbox.cursor)),
      ).then(slowest),
    );
  }

  // This waits for a connection, because only then is the user known.
  void _findPosition() {
    _needsPosition = false;
    final first = _screens.firstOrNull;
    final stored = _usesBookmark ? _archive.bookmark : null;
    _position.latest = first?.cursor ?? stored?.cursor;
    if (_position.connections.isEmpty) {
      _position.connections = stored?.connections ?? const [];
    }
    first?.inbox.restore(_position.latest);
  }

  // Tokens without a user can differ for one person, who must miss nothing.
  void _forgetUser() {
    final isCertain = [
      _login,
      _client.users.current,
    ].any((login) => login.label != null || !login.isGuest || login.isReplaced);
    _login = Login();
    _joinedAs = null;
    _position.connections = const [];
    if (isCertain) {
      _position.latest = null;
      _archive.forgetCursor();
    }
    for (final screen in _screens) {
      if (!isCertain && !screen.inbox.canLoad) continue;
      screen.inbox
        ..clear()
        ..restore(null);
    }
    _presence.clear();
    _presenceChanged();
  }

  void _load(Screen screen) {
    if (_state is! ChannelJoined) return; // The next join does it.
    screen.inbox.joined(_position.latest, isComplete: false);
  }

  void _leaveIfIdle() {
    if (_screens.isEmpty && _archive.isRead && outbox.messages.isEmpty) leave();
  }

  void _joinReplied(Reply reply) {
    _hasReply = true;
    if (!reply.isOk) {
      _renewal.joinRejected(reply.reason);
      if (_screens.isEmpty) {
        _client.report(JoinException(topic, reply.reason), StackTrace.empty);
      }
      return _pause(reply.response);
    }
    _backoff.reset();
    _patience.succeeded();
    _enter(ChannelJoined(reply.response));
    _presence.joined();
    _renewal.joined();
    final result = reply.response.member<Object>('_skein');
    final isComplete = _position.joined(result);
    final delay = refetchDelayIn(result);
    for (final screen in _screens) {
      screen.inbox.joined(
        _position.latest,
        isComplete: isComplete,
        delay: delay,
      );
    }
    saveCursor();
    outbox.joined();
  }

  void _pushReplied(String ref, Reply reply) {
    if (ref.contains(';key=')) {
      outbox.replied(ref, reply);
    } else if (!reply.isOk) {
      _client.report(reply.rejection, StackTrace.empty);
    }
    _renewal.replied(ref, reply);
  }

  String _write(
    String event,
    String payload, {
    String suffix = '',
    Object? source,
  }) {
    final ref = '${_client.connection.nextRef()}$suffix';
    _client.connection.write(
      _joinRef,
      ref,
      topic,
      event,
      payload,
      source: source,
    );
    return ref;
  }

  void _rejoin() {
    if (_state is ChannelJoined || _state is ChannelJoining) _pause();
  }

  void _pause([Object? rejection]) {
    _enter(ChannelWaiting(rejection));
    _backoff.wait(join, refusal: rejection);
  }

  void _enter(ChannelState state) {
    _patience.stop();
    if (_state is ChannelJoined) outbox.interrupt();
    _state = state;
    for (final screen in _screens) {
      screen.enter(state);
    }
  }

  void _close([String? reason]) {
    _handOver();
    _endWait();
    _enter(ChannelClosed(reason));
    _client.channels.remove(topic);
    _backoff.cancel();
    _renewal.close();
    _screens.clear();
    outbox.close(const ChannelClosedException());
    _archive.close();
    _client.closedArchives
      ..add(_archive)
      ..retainWhere((archive) => archive.isStale);
  }
}
