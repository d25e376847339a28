import 'dart:async';
import 'dart:convert';

import 'exceptions.dart';
import 'frame.dart';
import 'inbox.dart';
import 'outbox.dart';
import 'outgoing.dart';
import 'store.dart';
import 'tokens.dart';
import 'users.dart';

/// Keeps the unsent messages and the cursor of one channel in the store.
final class Archive {
  Archive(
    this._store,
    this._users,
    String topic,
    this._outbox,
    this._inbox, {
    required bool storeCursor,
    required this.onError,
  }) : _messagesKey = 'unsent:$topic',
       _cursorKey = storeCursor ? 'cursor:$topic' : null;

  // A long queue is not written again after each of its replies.
  static const _longQueue = 100;
  static const _removalDelay = Duration(milliseconds: 200);

  final JsonStore _store;
  final Users _users;
  final Outbox _outbox;
  final Inbox _inbox;
  final String _messagesKey;
  final String? _cursorKey;
  final void Function(Object error, StackTrace stackTrace) onError;

  Object? _storedCursor;
  Timer? _delay;
  bool _isClosed = false;
  StoreException? _readError;

  /// Whether [read] has finished. Earlier writes would replace unread messages.
  bool isRead = false;

  /// Whether the messages of the queue go to a store.
  bool get isWritable => isRead && !_isClosed && _store.isOpen;

  /// Reads the store, and returns its messages after adding them to the outbox.
  Future<List<QueuedMessage>> read() async {
    final (messages, cursor, _) = await (
      _store.read(_messagesKey),
      _cursorKey == null ? Future<Object?>.value() : _store.read(_cursorKey),
      _users.restored,
    ).wait.timeout(patience, onTimeout: _giveUp);
    // The channel then continues from memory, and the store keeps what it has.
    if (messages is StoreException) {
      _readError = messages;
      _isClosed = isRead = true;
      _settle(_outbox.messages, messages);
    }
    if (_isClosed) return const [];
    final restored = [
      if (messages is List<Object?>)
        for (final message in messages) ?_decode(message),
    ];
    _outbox.restore(restored);
    _storedCursor = cursor;
    isRead = true;
    if (_outbox.messages.isNotEmpty) saveMessages();
    return restored;
  }

  /// Gives the stored cursor to the inbox, once, when the user is known.
  void restoreCursor() {
    if (_storedCursor case {
      'user': final user,
      'cursor': final String? cursor,
      'connections': final List<Object?> connections,
    } when !_users.isOther(_users.loginOf(user))) {
      _inbox.restore(cursor, [...connections.whereType<String>()]);
    }
    _storedCursor = null;
  }

  void saveCursor(Login login) {
    if (_cursorKey == null || _isClosed) return;
    _store.write(
      _cursorKey,
      () => {
        'user': _users.storedName(login),
        'cursor': _inbox.cursor,
        'connections': _inbox.connections,
      },
    );
  }

  void saveMessages({bool isRemoval = false}) {
    if (_readError != null && !isRemoval) _settle(_outbox.messages, _readError);
    if (!isWritable) return;
    if (isRemoval && _outbox.messages.length > _longQueue) {
      _delay ??= Timer(_removalDelay, saveMessages);
      return;
    }
    _delay?.cancel();
    _delay = null;
    _write(() => [..._outbox.messages]);
  }

  /// Writes the queue as it is now, and nothing afterwards.
  void close() {
    if (_isClosed) return;
    _isClosed = true;
    _delay?.cancel();
    final messages = [..._outbox.messages];
    if (isRead) _write(() => messages);
  }

  void _write(List<QueuedMessage> Function() snapshot) {
    late final messages = snapshot();
    _store.write(
      _messagesKey,
      () => _encode(messages),
      onEnd: (error) => _settle(messages, error),
    );
  }

  void _settle(Iterable<QueuedMessage> messages, StoreException? error) {
    for (final message in messages) {
      message.settleStored(error);
    }
  }

  (Object?, Object?, void) _giveUp() {
    final error = TimeoutException('The store has not responded', patience);
    onError(error, StackTrace.empty);
    return (StoreException(error), null, null);
  }

  List<Object?>? _encode(Iterable<QueuedMessage> messages) => messages.isEmpty
      ? null
      : [
          for (final QueuedMessage(:login, :key, :event, :json) in messages)
            {
              'user': _users.storedName(login),
              'key': key,
              'event': event,
              'json': json,
            },
        ];

  QueuedMessage? _decode(Object? stored) {
    try {
      return QueuedMessage(
        stored.member<String>('event')!,
        jsonDecode(stored.member<String>('json')!) as Map<String, Object?>,
        key: stored.member<String>('key')!,
        login: _users.loginOf(stored.member<Object>('user')),
        fail: _outbox.fail,
        onError: onError,
      )..settleStored(null);
    } on Object catch (error, stackTrace) {
      onError(
        FormatException('A message in the store is damaged: $error'),
        stackTrace,
      );
      return null;
    }
  }
}
