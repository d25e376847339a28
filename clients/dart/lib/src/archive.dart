import 'dart:async';
import 'dart:convert';

import 'exceptions.dart';
import 'frame.dart';
import 'outbox.dart';
import 'outgoing.dart';
import 'pages.dart';
import 'store.dart';
import 'users.dart';

/// Where a channel continues in the next run of the app.
typedef Bookmark = ({String? cursor, List<String> connections});

/// Keeps the unsent messages and the cursor of one channel in the store.
final class Archive {
  Archive(
    this._store,
    this._users,
    String topic,
    this._outbox, {
    required this.onError,
  }) : _pages = Pages(_store, topic),
       _cursorKey = 'cursor:$topic';

  final JsonStore _store;
  final Users _users;
  final Outbox _outbox;
  final Pages _pages;
  final String _cursorKey;
  final void Function(Object error, StackTrace stackTrace) onError;

  Object? _storedCursor;
  bool _isClosed = false;
  StoreException? _readError;

  /// Whether [read] has finished. Earlier writes would replace unread messages.
  bool isRead = false;

  /// Whether the messages of the queue go to a store.
  bool get isWritable => isRead && !_isClosed && _store.isOpen;

  /// The stored cursor, unless it is that of another user.
  Bookmark? get bookmark => switch (_storedCursor) {
    {
      'user': final user,
      'cursor': final String? cursor,
      'connections': final List<Object?> connections,
    }
        when !_users.isOther(_users.loginOf(user)) =>
      (cursor: cursor, connections: [...connections.whereType<String>()]),
    _ => null,
  };

  /// Reads the store, and returns its messages after adding them to the outbox.
  Future<List<QueuedMessage>> read() async {
    try {
      final (head, cursor, _) = await _store.inTime(
        (
          _store.read(_pages.headKey),
          _store.read(_cursorKey),
          _users.restored,
        ).wait,
      );
      await _pages.read(head, _decode);
      _storedCursor = cursor;
    } on StoreException catch (error) {
      // The channel continues from memory, and the store keeps what it has.
      _readError = error;
      _isClosed = true;
    }
    isRead = true;
    final restored = [if (!_isClosed) ..._pages.messages];
    _outbox.restore(restored);
    return restored;
  }

  void saveCursor(Login login, Bookmark bookmark) {
    if (!isWritable) return;
    _storedCursor = {
      'user': _users.storedName(login),
      'cursor': bookmark.cursor,
      'connections': bookmark.connections,
    };
    _store.write(_cursorKey, _storedCursor);
  }

  /// Drops the cursor of the earlier user, who may have had no name.
  void forgetCursor() => _storedCursor = null;

  void saveMessages() {
    if (_readError case final error?) _refuse(_outbox.messages, error);
    if (isWritable) _write(_outbox.messages);
  }

  /// Writes the queue as it is now, and nothing afterwards.
  void close() {
    if (isWritable) _write([..._outbox.messages]);
    _isClosed = true;
  }

  void _write(Iterable<QueuedMessage> messages) => _store.schedule(
    _pages.headKey,
    () => _pages.write([
      for (final message in messages)
        (message: message, user: _users.storedName(message.login)),
    ]),
    onAbandon: (error) => _refuse(messages, error),
  );

  void _refuse(Iterable<QueuedMessage> messages, StoreException error) {
    for (final message in messages) {
      message.settleStored(error);
    }
  }

  Entry? _decode(Object? stored) {
    try {
      final user = stored.member<Object>('user');
      final message = QueuedMessage(
        stored.member<String>('event')!,
        jsonDecode(stored.member<String>('json')!) as Map<String, Object?>,
        key: stored.member<String>('key')!,
        login: _users.loginOf(user),
        fail: _outbox.fail,
        onError: onError,
      )..settleStored(null);
      return (message: message, user: user);
    } on Object catch (error, stackTrace) {
      onError(
        FormatException('A message in the store is damaged: $error'),
        stackTrace,
      );
      return null;
    }
  }
}
