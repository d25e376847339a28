import 'dart:async';

import 'channel.dart';
import 'client.dart';
import 'exceptions.dart';
import 'frame.dart';
import 'inbox.dart';
import 'outgoing.dart';
import 'presence.dart';
import 'states.dart';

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

  /// The messages of the topic, once and in order, for one listener at a time.
  ///
  /// Messages wait until the listener takes them, and [cursor] moves when it
  /// has handled one. With `await for`, that includes what the loop awaits.
  /// If more than 4 MiB wait, the channel fetches the later messages once the
  /// listener has caught up, or calls `onLoad`.
  ///
  /// If a loop ends in the middle of a message, as with an exception or `break`,
  /// the next listener gets that message again. If the callback of `listen`
  /// throws, `onError` receives that, and the cursor waits for `onLoad`. The
  /// channel also waits for the callback's future.
  ///
  /// A listener that calls [leave] or closes the client has handled its message
  /// when it returns. The stream then ends, so a loop needs no `break`.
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

  /// Closes this object. The client still sends the unsent messages, and leaves
  /// the topic when nothing needs it any more.
  void leave();
}

/// The way to give up the unsent messages of a topic.
// It is no member, so that classes which implement the interface stay complete.
extension Discarding on SkeinChannel {
  /// Fails all unsent messages of the topic, also stored ones, and leaves.
  void leaveAndDiscard() {
    if (this case Screen(:final _channel) when state is! ChannelClosed) {
      _channel.discard();
    }
    leave();
  }
}

/// The way to tell whether the app has the state of a topic.
// These are no members, so that classes which implement the interface stay complete.
extension SkeinChannelLoading on SkeinChannel {
  /// Whether the app has the state of the topic.
  ///
  /// It is false until `onLoad` has succeeded, and again from a gap or an
  /// exception of the listener until the next success. A join that needs no
  /// load sets it too, as at a stored cursor. An outage does not clear it, so
  /// also show [state].
  bool get loaded => switch (this) {
    Screen(:final inbox) => inbox.isLoaded,
    _ => state is ChannelJoined,
  };

  /// Why `onLoad` or the listener has last failed, until a load succeeds.
  Object? get loadError => switch (this) {
    Screen(:final inbox) => inbox.loadError,
    _ => null,
  };

  /// A broadcast stream with [loaded], after each change of it or [loadError].
  Stream<bool> get loadChanges => switch (this) {
    Screen(:final _loadChanges) => _loadChanges.stream,
    _ => states.map((_) => loaded),
  };
}

/// What one call of `join` has of a [Channel].
final class Screen implements SkeinChannel {
  Screen(
    this._client,
    this._channel, {
    required this.storeCursor,
    required FutureOr<void> Function()? onLoad,
    required this.onRestore,
  }) : _unannounced = [..._channel.outbox.messages] {
    inbox = Inbox(
      topic,
      isStopped: () => _hasLeft || _client.isClosed,
      onLoad: onLoad,
      mayLoad: () => !_client.connection.isForeign,
      mayDeliver: () => _channel.mayDeliver,
      onRoom: (position) => _channel.catchUp(this, position),
      onChange: _channel.saveCursor,
      onLoadChange: () => _loadChanges.add(loaded),
      onError: _client.report,
    );
  }

  final bool storeCursor;
  final void Function(Outgoing message)? onRestore;
  late final Inbox inbox;

  final Client _client;
  final Channel _channel;
  final _states = StreamController<ChannelState>.broadcast();
  final _presences = StreamController<PresenceList>.broadcast();
  final _loadChanges = StreamController<bool>.broadcast();
  List<QueuedMessage> _unannounced;
  ChannelState _state = const ChannelWaiting();
  bool _hasLeft = false;

  @override
  String get topic => _channel.topic;

  @override
  ChannelState get state => _state;

  @override
  Stream<ChannelState> get states => _states.stream;

  @override
  Stream<Message> get messages => inbox.messages;

  @override
  String? get cursor => inbox.cursor;

  @override
  PresenceList get presence => _channel.presence;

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
      fail: _channel.outbox.fail,
      onError: _client.report,
    );
    if (_state is ChannelClosed) {
      message.completeError(const ChannelClosedException());
    } else {
      _channel.outbox.add(message);
    }
    return message;
  }

  @override
  bool push(String event, Map<String, Object?> payload) {
    checkEvent(event);
    final json = encodePayload(payload);
    return _state is! ChannelClosed && _channel.push(event, json) != null;
  }

  @override
  void leave() {
    _hasLeft = true;
    if (_state is ChannelClosed) return inbox.wake();
    _channel.remove(this);
  }

  void enter(ChannelState state) {
    _states.add(_state = state);
    if (state is! ChannelClosed) return;
    inbox.close();
    _states.close().ignore();
    _presences.close().ignore();
    _loadChanges.close().ignore();
  }

  void presenceChanged() => _presences.add(presence);

  /// Gives `onRestore` the earlier messages that are known to be the user's.
  void announce([List<QueuedMessage> restored = const []]) {
    final messages = [...restored, ..._unannounced];
    _unannounced = [];
    if (onRestore == null) return;
    for (final message in messages) {
      Future<void>.microtask(() {
        if (message.hasResult || _state is ChannelClosed) return;
        if (!_client.users.mayShow(message.login)) {
          return _unannounced.add(message);
        }
        return onRestore!(message..isAnnounced = true);
      }).then((_) {}, onError: _client.report).ignore();
    }
  }
}
