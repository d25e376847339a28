import 'dart:async';
import 'dart:convert';

import 'backoff.dart';
import 'frame.dart';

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

/// Passes the messages of a channel to the app, once and in order.
final class Inbox {
  Inbox({
    required String? since,
    required this.onLoad,
    required this.onMissing,
    required this.onChange,
    required this.onError,
  }) {
    restore(since, const []);
  }

  // No history has this position, so a join with it reports a gap.
  static const _nowhere = 's:0:1';
  static final _positionPattern = RegExp(r'^s:([^:]+):([0-9a-z]+)$');
  static const _maxBacklog = 4 * 1024 * 1024;
  static const _entrySize = 100;

  final FutureOr<void> Function()? onLoad;

  /// Lets the channel join again, which brings the missing messages.
  final void Function() onMissing;

  /// Follows a change of [cursor] or [connections].
  final void Function() onChange;
  final void Function(Object error, StackTrace stackTrace) onError;
  final _backoff = Backoff();

  // A message is followed by an entry without one, which moves the cursor. A
  // listener that pauses, as `await for` does, gets to it only when it is done.
  final _entries =
      StreamController<({Message? message, String? position, int size})>();
  int _backlog = 0;
  bool _hasOverflowed = false;

  String? _received;
  String? _handled;
  bool _hasEveryPosition = true;
  Object? _load; // Identifies the latest call of onLoad, until one succeeds.

  /// The position up to which the app has everything.
  String? cursor;

  /// The latest connections, whose exclusions still apply to this channel.
  List<String> connections = const [];

  late final Stream<Message> messages = _entries.stream.expand((entry) {
    _backlog -= entry.size;
    if (entry.message case final message?) return [message];
    _handled = entry.position;
    _commit();
    if (_hasOverflowed && _backlog == 0) onMissing();
    return const [];
  });

  Map<String, Object?> get joinParams => {
    'since': _received,
    'connections': connections,
  };

  /// Whether a history has this frame, so that the cursor must pass it.
  static bool hasPosition(Frame frame) => _parse(frame.ref) != null;

  /// Continues an earlier run of the app. A cursor that exists already stays.
  void restore(String? position, List<String> connections) {
    cursor = _handled = _received ??= position;
    this.connections = connections;
  }

  /// Applies the member `_skein` of the response to a join.
  void joined(Object? result) {
    final isComplete =
        _received != null && result.member<bool>('recovered') == true;
    final connection = result.member<String>('connection');
    _received = result.member<String>('cursor');
    _hasEveryPosition = connection != null;
    _hasOverflowed = false;
    if (connection != null) _remember(connection);
    if (!isComplete) {
      _backoff
        ..cancel()
        ..reset();
      unawaited(_callOnLoad(_load = Object()));
    }
    if (_backlog < _maxBacklog) _mark();
    onChange();
  }

  void receive(Frame frame) {
    // The history keeps what a slow listener has no room for.
    _hasOverflowed |= _backlog >= _maxBacklog;
    if (_hasOverflowed || !_advance(frame.ref)) return;
    if (frame.event != 'skein:cursor') {
      _backlog += frame.size;
      _entries.add((
        message: Message(frame.event, frame.payload),
        position: null,
        size: frame.size,
      ));
    }
    _mark();
  }

  void close() {
    _backoff.cancel();
    _entries.close().ignore();
  }

  /// Returns whether a frame with this ref is the next one, or has no position.
  bool _advance(String? ref) {
    final to = _parse(ref);
    if (to == null) return true;
    final from = _parse(_received);
    if (from == null || from.history != to.history) {
      _received = _nowhere;
    } else if (to.offset <= from.offset) {
      return false;
    } else if (to.offset == from.offset + 1 || !_hasEveryPosition) {
      _received = ref;
      return true;
    }
    onMissing();
    return false;
  }

  void _mark() {
    _backlog += _entrySize;
    _entries.add((message: null, position: _received, size: _entrySize));
  }

  // The cursor never passes a gap that was not loaded.
  void _commit() {
    if (_load != null || cursor == _handled) return;
    cursor = _handled;
    onChange();
  }

  void _remember(String connection) {
    final latest = {connection, ...connections}.take(8).toList();
    while (jsonEncode(latest).length > 1024) {
      latest.removeLast();
    }
    connections = latest;
  }

  Future<void> _callOnLoad(Object load) async {
    try {
      await Future.microtask(() => onLoad?.call());
      if (load != _load) return;
      _load = null;
      _commit();
    } on Object catch (error, stackTrace) {
      if (load == _load && !_entries.isClosed) {
        _backoff.wait(() => unawaited(_callOnLoad(load)));
      }
      onError(error, stackTrace);
    }
  }

  static ({String history, int offset})? _parse(String? position) {
    final match = _positionPattern.firstMatch(position ?? '');
    final offset = int.tryParse(match?[2] ?? '', radix: 36);
    return offset == null ? null : (history: match![1]!, offset: offset);
  }
}
