import 'dart:async';
import 'dart:convert';

import 'archive.dart';
import 'backoff.dart';
import 'client.dart';
import 'exceptions.dart';
import 'frame.dart';
import 'inbox.dart';
import 'outbox.dart';
import 'outgoing.dart';
import 'presence.dart';
import 'renewal.dart';
import 'states.dart';
import 'tokens.dart';

/// A topic that stays joined until it is left, or until the server closes it.
///
/// Get one from [SkeinClient.join].
abstract interface class SkeinChannel {
  /// The topic, such as `order:7`.
  String get topic;

  /// The current state.
  ChannelState get state;

  /// The changes of [state], as a broadcast stream.
  Stream<ChannelState> get states;

  /// The messages of the topic, once and in order, for a single listener.
  ///
  /// Messages wait until the listener takes them, and [cursor] moves when it
  /// has handled one. With `await for`, that includes what the loop awaits.
  /// If more than 4 MiB wait, the channel fetches the later messages once the
  /// listener has caught up, or calls `onLoad`.
  Stream<Message> get messages;

  /// The position in the topic's history up to which the app has everything.
  String? get cursor;

  /// The users who are online, if the namespace has a presence list.
  ///
  /// While the channel is not joined, this is the last list that it has seen.
  /// It is empty while the server sends only the message `presence_count`.
  PresenceList get presence;

  /// The changes of [presence], as a broadcast stream.
  Stream<PresenceList> get presences;

  /// Sends a message, and returns the response of its reply.
  ///
  /// The message waits for the join, and is repeated after reconnects and
  /// temporary errors. Messages keep the order of the calls. The future fails
  /// with a [SendException] if the message is given up.
  ///
  /// The server recognizes a repetition by its [key] of 1 to 128 bytes, which
  /// is random by default. Throws an [ArgumentError] for an invalid event, key
  /// or payload.
  Future<Object?> send(
    String event,
    Map<String, Object?> payload, {
    String? key,
  });

  /// Sends a message like [send], and returns it as an [Outgoing].
  Outgoing enqueue(String event, Map<String, Object?> payload, {String? key});

  /// Writes a message if the channel is joined, and returns whether it is.
  ///
  /// The message is never queued or repeated, so use this for values that the
  /// next one replaces, such as positions. A rejection goes to `onError`.
  bool push(String event, Map<String, Object?> payload);

  /// Leaves the topic. Unsent messages fail, and are removed from the store.
  void leave();
}

/// Owns the state of a channel, and passes each event to its parts in order.
final class Channel implements SkeinChannel {
  Channel(
    this._client,
    this.topic, {
    required Map<String, Object?> params,
    required String? since,
    required bool storeCursor,
    required FutureOr<void> Function()? onLoad,
    required void Function(Outgoing message)? onRestore,
  }) : _params = jsonDecode(encodePayload(params)) as Map<String, Object?> {
    _renewal = Renewal(_client.connection, _push);
    _outbox = Outbox(
      _client.sizeGuard,
      transmit: (message, suffix) =>
          _write(message.event, message.json, suffix: suffix, source: message),
      onChange: ({required isRemoval}) =>
          _archive.saveMessages(isRemoval: isRemoval),
    );
    _inbox = Inbox(
      since: since,
      onLoad: onLoad,
      onMissing: _rejoin,
      onChange: () => _archive.saveCursor(_login),
      onError: _client.report,
    );
    _archive = Archive(
      _client.store,
      _client.users,
      topic,
      _outbox,
      _inbox,
      storeCursor: storeCursor,
      onError: _client.report,
    );
    restored = _restore(onRestore);
  }

  @override
  final String topic;

  /// Completes when the store has been read.
  late final Future<void> restored;

  final Client _client;
  final Map<String, Object?> _params;
  late final Renewal _renewal;
  late final Outbox _outbox;
  late final Inbox _inbox;
  late final Archive _archive;
  final _presence = Presence();
  final _backoff = Backoff();
  final _states = StreamController<ChannelState>.broadcast();
  final _presences = StreamController<PresenceList>.broadcast();

  ChannelState _state = const ChannelWaiting();

  // These belong to the latest join.
  late var _login = _client.users.current;
  String? _joinRef;
  Timer? _timeout;

  @override
  ChannelState get state => _state;

  @override
  Stream<ChannelState> get states => _states.stream;

  @override
  Stream<Message> get messages => _inbox.messages;

  @override
  String? get cursor => _inbox.cursor;

  @override
  PresenceList get presence => _presence.list;

  @override
  Stream<PresenceList> get presences => _presences.stream;

  @override
  Future<Object?> send(
    String event,
    Map<String, Object?> payload, {
    String? key,
  }) => enqueue(event, payload, key: key).response;

  @override
  Outgoing enqueue(String event, Map<String, Object?> payload, {String? key}) {
    final message = QueuedMessage(
      event,
      payload,
      key: key,
      login: _client.users.current,
      fail: _outbox.fail,
      onError: _client.report,
    );
    if (_state is ChannelClosed) {
      message.completeError(const ChannelClosedException());
    } else {
      _outbox.add(message);
    }
    return message;
  }

  @override
  bool push(String event, Map<String, Object?> payload) {
    checkEvent(event);
    return _push(event, encodePayload(payload)) != null;
  }

  @override
  void leave() {
    if (_state is ChannelClosed) return;
    if (_joinRef != null) _write('phx_leave', '{}');
    _close();
  }

  /// Closes the channel, but leaves its unsent messages in the store.
  void suspend() {
    final isKept = _archive.isWritable;
    _archive.close();
    if (isKept) _outbox.close(const ClientClosedException());
    _close();
  }

  /// Joins now, if the channel waits and there is a connection.
  void join() {
    if (_state is! ChannelWaiting ||
        !_archive.isRead ||
        !_client.connection.isOpen) {
      return;
    }
    _backoff.cancel();
    _archive.restoreCursor();
    _login = _client.users.current;
    final params = {
      ..._params,
      'token': ?_renewal.tokenForJoin(),
      '_skein': _inbox.joinParams,
    };
    final ref = _joinRef = _client.connection.nextRef();
    _client.connection.write(ref, ref, topic, 'phx_join', jsonEncode(params));
    _enter(const ChannelJoining());
    _timeout = Timer(patience, () {
      _write('phx_leave', '{}');
      _joinRef = null; // The phx_close of this leave must not end the channel.
      _pause();
    });
  }

  void connectionEnded() {
    _joinRef = null;
    _backoff.cancel();
    _renewal.interrupt();
    if (_state is! ChannelWaiting) _enter(const ChannelWaiting());
  }

  /// Follows news about the user of the client.
  void userLearned() {
    final users = _client.users;
    if (users.isOther(_login)) _inbox.connections = const [];
    for (final message in [..._outbox.messages]) {
      if (users.isOther(message.login)) {
        _outbox.fail(message, const UserChangedException());
      }
    }
    if (_outbox.messages.isNotEmpty) _archive.saveMessages();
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
        _renewal.channelFailed(frame.payload.member<String>('reason'));
        if (_state is! ChannelWaiting) _pause(frame.payload);
      case 'phx_reply' when _state is ChannelJoining && frame.ref == _joinRef:
        _joinReplied(Reply(frame.payload));
      case _ when _state is! ChannelJoined:
        break; // The next join repeats the messages among these frames.
      case 'phx_reply':
        _pushReplied(frame.ref ?? '', Reply(frame.payload));
      case _ when Inbox.hasPosition(frame):
        _inbox.receive(frame); // A backend can publish the events below too.
      case 'skein:token_expired':
        _renewal.tokenExpired();
      case 'presence_state':
        _presence.applyState(frame.payload);
        _presences.add(presence);
      case 'presence_diff':
        if (_presence.applyDiff(frame.payload)) _presences.add(presence);
      case 'presence_count':
        // The list has become too large, so no diff will correct it any more.
        _presence.clear();
        _presences.add(presence);
        _inbox.receive(frame);
      default:
        _inbox.receive(frame);
    }
  }

  Future<void> _restore(void Function(Outgoing message)? onRestore) async {
    for (final message in await _archive.read()) {
      // An app that only shows the message need not wait for its result.
      message.response
          .then((_) {}, onError: onRestore == null ? _client.report : null)
          .ignore();
      Future.microtask(
        () => onRestore?.call(message),
      ).then((_) {}, onError: _client.report).ignore();
    }
    userLearned();
    join();
  }

  void _joinReplied(Reply reply) {
    if (!reply.isOk) {
      _renewal.joinRejected(reply.reason);
      return _pause(reply.response);
    }
    _backoff.reset();
    _enter(ChannelJoined(reply.response));
    _presence.joined();
    _renewal.joined();
    _inbox.joined(reply.response.member<Object>('_skein'));
    _outbox.joined();
  }

  void _pushReplied(String ref, Reply reply) {
    if (ref.contains(';key=')) {
      _outbox.replied(ref, reply);
    } else if (!reply.isOk) {
      _client.report(reply.rejection, StackTrace.empty);
    }
    _renewal.replied(ref, reply);
  }

  String? _push(String event, String payload) =>
      _state is ChannelJoined ? _write(event, payload) : null;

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
    if (_state is ChannelJoined) _pause();
  }

  void _pause([Object? rejection]) {
    _enter(ChannelWaiting(rejection));
    _backoff.wait(join, refusal: rejection);
  }

  void _enter(ChannelState state) {
    _timeout?.cancel();
    if (_state is ChannelJoined) _outbox.interrupt();
    _states.add(_state = state);
  }

  void _close([String? reason]) {
    _enter(ChannelClosed(reason));
    _client.channels.remove(topic);
    _backoff.cancel();
    _renewal.close();
    _inbox.close();
    _outbox.close(const ChannelClosedException());
    _archive.close();
    _states.close().ignore();
    _presences.close().ignore();
  }
}
