/// The driver for the conformance suite; see tests/clients/README.md.
library;

import 'dart:async';

import 'package:skein_client/skein_client.dart';

import 'src/lines.dart';

void main() => serve([
  'store',
  'presence',
  'app',
  'screens',
  'users',
  'status',
], _Driver.new);

final class _Driver extends App implements Store {
  _Driver(Fields command)
    : _stored = command['store'] as Fields?,
      _asksStore = command['ask_store'] == true,
      _throws = command['throwing'] == true,
      super(command) {
    _client = SkeinClient(
      Uri.parse(command['url'] as String),
      expectedUser: command['expected_user'] as String?,
      getToken: command['tokens'] == false
          ? null
          : () async => await ask('token') as String,
      store: _stored == null ? null : this,
      heartbeatInterval: Duration(milliseconds: command['heartbeat_ms'] as int),
      onError: (error, _) => _showError(error),
    );
  }

  final Fields? _stored;
  final bool _asksStore;
  final bool _throws;
  final _channels = <(Object?, Object?), SkeinChannel>{};
  final _stuck = <Object?, RetryException>{};
  late final SkeinClient _client;

  @override
  Future<String?> read(String key) async => _stored![key] as String?;

  @override
  Future<void> write(String key, String? value) async {
    final fields = {'key': key, 'value': value};
    _asksStore ? await ask('store', fields) : report('store', fields);
    _stored![key] = value;
  }

  @override
  void perform(Fields command) {
    final name = (command['topic'], command['screen']);
    switch (command) {
      case {'do': 'connect'}:
        _client.connect(user: command['user'] as String?);
      case {'do': 'disconnect'}:
        _client.disconnect();
      case {'do': 'refresh'}:
        _client.refreshToken().ignore(); // It fails without tokens.
      case {'do': 'close'}:
        unawaited(_client.close());
      case {'do': 'device', 'state': 'active'}:
        _client.networkAvailable();
      case {'do': 'join'}:
        _channels[name] = _join(command);
      case {'do': 'leave', 'discard': true}:
        _channels[name]!.leaveAndDiscard();
      case {'do': 'leave'}:
        _channels[name]!.leave();
      case {'do': 'cancel'}:
        _stuck[command['id']]!.cancel();
      case {'do': 'send', 'payload': final Fields payload}:
        _follow(payload, Future.sync(() => _send(_channels[name]!, payload)));
    }
  }

  Future<Object?> _send(SkeinChannel channel, Fields payload) {
    if (!_asksStore) return channel.send('message', payload);
    final message = channel.enqueue('message', payload);
    message.stored
        .then((_) => report('stored', {'id': payload['id']}))
        .ignore();
    return message.response;
  }

  SkeinChannel _join(Fields command) {
    final source = {'topic': command['topic'], 'screen': ?command['screen']};
    final topic = command['topic'] as String;
    final params = command['params'] as Fields;
    final onLoad = command['load'] == false ? null : () => ask('load', source);
    void onRestore(Outgoing message) {
      _follow(message.payload, message.response);
      _callback('restored', {...source, 'id': message.payload['id']});
    }

    final channel = command['store_cursor'] == true
        ? _client.join(
            topic,
            params: params,
            onLoad: onLoad,
            onRestore: onRestore,
            storeCursor: true,
          )
        : _client.join(
            topic,
            params: params,
            onLoad: onLoad,
            onRestore: onRestore,
          );
    void show(ChannelState state) {
      if (state is ChannelJoined) report('joined', source);
      if (state is ChannelClosed) report('closed', source);
    }

    show(channel.state);
    channel.states.listen(show);
    channel.loadChanges.listen(
      (loaded) => report('loaded', {
        ...source,
        'loaded': loaded,
        'cause': channel.loadError?.toString(),
      }),
    );
    channel.presences.listen(
      (list) => report('presence', {
        ...source,
        'keys': [...list.keys],
      }),
    );
    final messages = channel.messages
        .where((message) => message.event == 'message')
        .map((message) => {...source, 'payload': message.payload});
    Future<void>? display(Fields fields) {
      report('message', fields);
      return _endIfLast(command, channel, fields);
    }

    Future<void> handle(Fields fields) async {
      final answer = ask('message', fields)..ignore();
      await _endIfLast(command, channel, fields);
      await answer;
    }

    // Apps use both ways to listen, so screens take turns.
    if (command['ask'] != true) {
      messages.listen(display);
    } else if (_channels.length.isOdd) {
      messages.listen(handle);
    } else {
      unawaited(_loop(messages, handle));
    }
    return channel;
  }

  Future<void>? _endIfLast(
    Fields command,
    SkeinChannel channel,
    Fields fields,
  ) {
    if (fields case {'payload': {'last': true}}) {
      switch (command['ends']) {
        case 'close':
          return _client.close();
        case 'leave':
          channel.leave();
        case 'rejoin':
          channel.leave();
          _channels[(command['topic'], command['screen'])] = _join(command);
      }
    }
    return null;
  }

  Future<void> _loop(
    Stream<Fields> messages,
    Future<void> Function(Fields fields) handle,
  ) async {
    try {
      await for (final fields in messages) {
        await handle(fields);
      }
    } on Exception catch (error) {
      report('error', {'text': '$error'});
      await _loop(messages, handle);
    }
  }

  void _showError(Object error) {
    if (error is RetryException) _stuck[error.payload['id']] = error;
    _callback('error', {
      'text': '$error',
      if (error is GapException) 'gap': error.topic,
      if (error is RefusedException) 'refusal': error.reason,
      if (error case RetryException(
        :final topic,
        :final reason,
        :final payload,
      ))
        'stuck': {'id': payload['id'], 'topic': topic, 'reason': reason},
    });
  }

  void _callback(String event, Fields fields) {
    report(event, fields);
    if (_throws) throw Exception('the callback has failed');
  }

  void _follow(Fields payload, Future<Object?> response) => unawaited(
    response.then(
      (response) => report('sent', {'id': payload['id'], 'response': response}),
      onError: (Object error) => report('failed', {
        'id': payload['id'],
        'reason': error is SendException ? error.reason : '$error',
      }),
    ),
  );
}
