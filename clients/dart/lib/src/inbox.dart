import 'dart:async';
import 'dart:collection';

import 'exceptions.dart';
import 'frame.dart';
import 'listener.dart';
import 'loader.dart';

/// A message from the server.
final class Message {
  /// Creates a message.
  const Message(this.event, this.payload);

  /// The name of the event.
  final String event;

  /// The decoded JSON, usually a `Map<String, Object?>`, or a `Uint8List` for
  /// a binary message.
  final Object? payload;

  @override
  String toString() => 'Message($event, $payload)';
}

// An entry without a message only moves the cursor.
typedef _Entry = ({Message? message, String? position, int size});

/// Passes the messages of a channel to one screen, and keeps its cursor.
final class Inbox {
  Inbox(
    this._topic, {
    required this.isStopped,
    required FutureOr<void> Function()? onLoad,
    required bool Function() mayLoad,
    required this.mayDeliver,
    required this.onRoom,
    required this.onChange,
    required this.onLoadChange,
    required this.onError,
  }) {
    _loader = Loader(
      onLoad,
      mayLoad: mayLoad,
      onChange: wake,
      onError: onError,
    );
    _listener = Listener(
      isStopped: isStopped,
      onReady: wake,
      onFailure: _loader.fail,
      onError: onError,
    );
  }

  static const _maxBacklog = 4 * 1024 * 1024;
  static const _entrySize = 100;

  final String _topic;
  final bool Function() mayDeliver;

  /// Returns whether the listener only finishes the message that it has.
  final bool Function() isStopped;

  /// Asks for the messages after a position, for which there was no room.
  final void Function(String? position) onRoom;

  /// Follows a change of [cursor].
  final void Function() onChange;

  /// Follows a change of [isLoaded] or [loadError].
  final void Function() onLoadChange;
  final void Function(Object error, StackTrace stackTrace) onError;
  late final Loader _loader;
  late final Listener<Message> _listener;

  var _entries = Queue<_Entry>();
  int _backlog = 0;
  bool _hasOverflowed = false;
  bool _hasBegun = false;
  bool _hasJoined = false;
  (bool, Object?) _announced = (false, null);
  bool _isAwake = false;
  bool _isClosed = false;
  String? _received;
  String? _given;
  String? _handled;
  final _ended = Completer<void>();

  /// The position up to which the app has everything.
  String? cursor;

  bool get canLoad => _loader.canLoad;

  bool get isLoaded => _hasJoined && !_loader.isDue;

  Object? get loadError => _loader.error;

  /// Whether the listener has a message, or is about to get one.
  bool get isBusy =>
      _listener.isBusy ||
      (_listener.isReady && _entries.isNotEmpty && !_isHeld);

  /// What [cursor] will be after the close, if the listener succeeds.
  String? get expectedCursor {
    if (_loader.isDue || !isBusy) return cursor;
    return (isStopped() ? _given : _received) ?? cursor;
  }

  /// Completes after the close, when the listener is no longer busy.
  Future<void> get ended => _ended.future;

  Stream<Message> get messages => _listener.stream;

  /// Continues where an earlier screen, or an earlier run of the app, has ended.
  void restore(String? position) {
    cursor = _handled = _received = position;
    _hasBegun |= position != null;
  }

  /// Continues at the [position] of the channel, after a load if one is needed.
  void joined(
    String? position, {
    required bool isComplete,
    Duration delay = Duration.zero,
  }) {
    // A screen that has nothing to show meanwhile does not wait.
    final pause = isLoaded ? delay : Duration.zero;
    if (!isComplete || _received == null) {
      // A topic without a history promises nothing between two joins.
      if (_hasBegun && (position ?? _received) != null) _reportGap();
      // Messages from before the gap would overwrite what the load brings.
      if (_loader.canLoad) clear();
      _received = position;
      _hasOverflowed = false;
      _loader.start(delay: pause);
    }
    _hasBegun = _hasJoined = true;
    add(position);
  }

  void add(String? position, [Frame? frame]) {
    // The history keeps what a slow listener has no room for.
    _hasOverflowed |= _backlog >= _maxBacklog;
    if (_hasOverflowed) return;
    final size = _entrySize + (frame?.size ?? 0);
    final message = frame == null ? null : Message(frame.event, frame.payload);
    _entries.add((message: message, position: position, size: size));
    _backlog += size;
    _received = position;
    wake();
  }

  /// Drops the messages that wait, so that the next join is a gap.
  void clear() {
    _entries = Queue();
    _backlog = 0;
    _hasOverflowed = false;
    _received = _given = null;
    _loader.stop();
  }

  /// Ends the stream after the messages that wait, unless it [isStopped].
  void close() {
    _isClosed = true;
    _hasOverflowed = false;
    _loader.close();
    _listener.unwatch();
    wake();
  }

  /// Delivers soon, so that the app never runs inside a step of the client.
  void wake() {
    if (_isAwake) return;
    _isAwake = true;
    scheduleMicrotask(_deliver);
  }

  bool get _isHeld =>
      isStopped() || (!_isClosed && (!mayDeliver() || _loader.isRunning));

  void _deliver() {
    _isAwake = false;
    if (!_isClosed && _announced != (isLoaded, loadError)) {
      _announced = (isLoaded, loadError);
      onLoadChange();
    }
    _commit();
    while (_entries.isNotEmpty && _listener.isReady && !_isHeld) {
      final entries = _entries;
      if (entries.first.message case final message?) {
        _given = entries.first.position;
        _listener.give(message, () => _pass(entries));
      } else {
        _pass(entries);
      }
    }
    if (_listener.isBusy) return;
    if (_isClosed && !_ended.isCompleted) _ended.complete();
    if (_isClosed && isStopped()) _entries.clear();
    if (_entries.isNotEmpty) return;
    if (_isClosed) _listener.end();
    if (!_hasOverflowed) return;
    _hasOverflowed = false;
    if (_received == null) _reportGap(); // No history has these messages.
    onRoom(_received);
  }

  void _reportGap() {
    if (!canLoad) onError(GapException(_topic), StackTrace.empty);
  }

  void _pass(Queue<_Entry> entries) {
    if (entries != _entries) return; // They were cleared meanwhile.
    final entry = entries.removeFirst();
    _backlog -= entry.size;
    _handled = entry.position;
    _commit();
  }

  // The cursor never passes a gap or a failure that no load has made up for.
  void _commit() {
    if (_loader.isDue || cursor == _handled) return;
    cursor = _handled;
    onChange();
  }
}
