import 'dart:async';
import 'dart:convert';

import 'exceptions.dart';
import 'frame.dart';
import 'handover.dart';
import 'index.dart';
import 'message_keys.dart';
import 'outbox.dart';
import 'outgoing.dart';
import 'pages.dart';
import 'store.dart';
import 'users.dart';

/// Where a channel continues in the next run of the app.
typedef Bookmark = ({String? cursor, List<String> connections});

/// Keeps the unsent messages and the cursor of one channel in the store.
///
/// An expected user has keys of its own. It also inherits from the keys that
/// clients without one share, and leaves those messages there until they are sent.
final class Archive {
  Archive(
    this._store,
    this._users,
    this._topic,
    this._outbox, {
    required this.index,
    required this.params,
    required this.onHandoverEnd,
    required this.onError,
  });

  final JsonStore _store;
  final Users _users;
  final String _topic;
  final Outbox _outbox;
  late final Layout _pages = _layoutAt(_users.prefix);
  late final Layout? _shared = _users.expected == null ? null : _layoutAt('');
  final Index? index;
  final String Function() params;
  final void Function() onHandoverEnd;
  final void Function(Object error, StackTrace stackTrace) onError;

  final _inherited = <QueuedMessage>{};
  Object? _storedCursor;
  Handover? _handover; // The latest one, which has replaced the stored cursor.
  bool _isClosed = false;
  StoreException? _readError;

  /// Whether [read] has finished. Earlier writes would replace unread messages.
  bool isRead = false;

  /// Whether the screens have begun behind a message that a listener still had.
  bool hasOvertaken = false;

  /// Whether [bookmark] depends on the listener of a closed screen.
  bool get awaitsListener => _handover?.isRunning ?? false;

  /// The messages whose write has succeeded.
  Set<QueuedMessage> get storedMessages => {
    ...?_shared?.written.where(_inherited.contains),
    ..._pages.written,
  };

  /// Whether the next client would send a message that already has its result.
  bool get isStale => storedMessages.any((message) => message.hasResult);

  /// Whether the messages of the queue go to a store.
  bool get isWritable => isRead && !_isClosed && _store.isOpen;

  /// The stored cursor, unless it is that of another user.
  Bookmark? get bookmark => switch (_storedCursor) {
    {
      'cursor': final String? cursor,
      'connections': final List<Object?> connections,
    }
        when _users.isSame(_users.loginOf(decodeAuthor(_storedCursor))) ??
            false =>
      (cursor: cursor, connections: [...connections.whereType<String>()]),
    _ => null,
  };

  String get _cursorKey => '${_users.prefix}cursor:$_topic';

  bool get _maySaveCursor {
    final hasSkipped = hasOvertaken && (_handover?.hasFailed ?? false);
    final isTaken = Handover.find(_store, _cursorKey) != null;
    return isWritable && !hasSkipped && !isTaken;
  }

  /// Reads the store, and returns its messages after adding them to the outbox.
  Future<List<QueuedMessage>> read() async {
    Handover? running;
    try {
      final (head, cursor, _) = await _store.inTime(
        (
          _store.read(_pages.headKey),
          _store.read(
            _cursorKey,
            onTurn: () => running = Handover.find(_store, _cursorKey),
          ),
          index?.read() ?? _users.restored,
        ).wait,
      );
      await _pages.read(head, _decode);
      _storedCursor = cursor;
      if (_shared case final shared?) await _inherit(shared);
      if (running case final handover?) _follow(handover);
    } on StoreException catch (error) {
      // The channel continues from memory, and the store keeps what it has.
      _readError = error;
      _isClosed = true;
    }
    isRead = true;
    final restored = [
      if (!_isClosed) ..._inherited.followedBy(_pages.messages),
    ];
    _outbox.restore(restored);
    return restored;
  }

  void saveCursor(Login login, Bookmark bookmark) {
    final entry = _encodeCursor(_users.authorOf(login), bookmark);
    if (!_maySaveCursor || (entry == null && this.bookmark == null)) return;
    _storedCursor = entry;
    _store.write(_cursorKey, entry);
  }

  /// Stores the bookmark that running listeners [reach], also after [close].
  void handOver(Login login, Bookmark expected, Future<Bookmark> reach) {
    if (!_maySaveCursor) return;
    final author = _users.authorOf(login);
    final handover = Handover(
      _store,
      _cursorKey,
      _encodeCursor(author, expected),
    );
    hasOvertaken = false;
    _follow(handover);
    unawaited(
      reach.then((reached) => handover.end(_encodeCursor(author, reached))),
    );
  }

  /// Drops the cursor of the earlier user, who may have had no name.
  void forgetCursor() => _storedCursor = _handover = null;

  void saveMessages() {
    if (_readError case final error?) _refuse(_outbox.messages, error);
    if (isWritable) _write(_outbox.messages);
  }

  /// Writes the queue as it is now, and nothing afterwards.
  void close() {
    if (isWritable) _write({..._outbox.messages});
    _isClosed = true;
  }

  Layout _layoutAt(String prefix) => _store.isShared
      ? MessageKeys(_store, prefix, _topic, prefix.isEmpty ? null : params)
      : Pages(_store, prefix, _topic);

  void _follow(Handover handover) {
    _handover = handover;
    _storedCursor = handover.entry;
    unawaited(
      handover.ended.then((_) {
        if (_handover == handover) _storedCursor = handover.entry;
        if (!_isClosed) onHandoverEnd();
      }),
    );
  }

  // A topic without a history leaves no trace.
  Map<String, Object?>? _encodeCursor(Author author, Bookmark bookmark) =>
      bookmark.cursor == null && bookmark.connections.isEmpty
      ? null
      : {
          ...encodeAuthor(author),
          'cursor': bookmark.cursor,
          'connections': bookmark.connections,
        };

  Future<void> _inherit(Layout shared) async {
    final (head, cursor) = await _store.inTime(
      (_store.read(shared.headKey), _store.read('cursor:$_topic')).wait,
    );
    await shared.read(head, _decode);
    if (cursor is Map<String, Object?> &&
        _users.inherits(decodeAuthor(cursor))) {
      _storedCursor ??= {
        ...cursor,
        ...encodeAuthor(_users.authorOf(_users.current)),
      };
    }
    var hasUnclaimed = false;
    for (final (:message, :author) in shared.entries) {
      if (_users.inherits(author)) {
        _inherited.add(message..login = _users.current);
      } else {
        hasUnclaimed |= author.known == null;
      }
    }
    if (!hasUnclaimed) return;
    onError(
      StateError(
        'Stored messages for "$_topic" remain under another name; if that is this user, pass it to connect',
      ),
      StackTrace.empty,
    );
  }

  void _write(Iterable<QueuedMessage> messages) {
    unawaited(
      _store.schedule(
        _pages.headKey,
        () => _writeOwn([...messages]),
        onAbandon: (error) => _refuse(messages, error),
      ),
    );
    if (_shared case final shared? when _inherited.isNotEmpty) {
      bool stays(Entry entry) =>
          !_inherited.contains(entry.message) ||
          messages.contains(entry.message);
      unawaited(
        _store.schedule(
          shared.headKey,
          () => shared.write([...shared.entries.where(stays)]),
        ),
      );
    }
  }

  // In this order, the index has each stored message, wherever the app ends.
  Future<void> _writeOwn(List<QueuedMessage> messages) async {
    final entries = [
      for (final message in messages)
        if (!_inherited.contains(message))
          (message: message, author: _users.authorOf(message.login)),
    ];
    final error = messages.isEmpty ? null : await index?.put(_topic, params());
    // The next run would not find them without a screen.
    if (error != null) _refuse(messages, error);
    await _pages.write(entries);
    if (messages.isEmpty) await index?.put(_topic, null);
  }

  void _refuse(Iterable<QueuedMessage> messages, StoreException error) {
    for (final message in messages) {
      message.settleStored(error);
    }
  }

  Entry? _decode(Object? stored) {
    try {
      final author = decodeAuthor(stored);
      final message = QueuedMessage(
        stored.member<String>('event')!,
        jsonDecode(stored.member<String>('json')!) as Map<String, Object?>,
        key: stored.member<String>('key')!,
        login: _users.loginOf(author),
        fail: _outbox.fail,
        onError: onError,
      )..settleStored(null);
      return (message: message, author: author);
    } on Object catch (error, stackTrace) {
      onError(
        FormatException('A message in the store is damaged: $error'),
        stackTrace,
      );
      return null;
    }
  }
}
